package differ

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"synod/tests/clients/cluster"
)

// A sequence makes one call at a time, first at Synod and then at etcd. Only the seed and the
// engine decide its requests.
type sequence struct {
	*rand.Rand
	t       *testing.T
	cluster *cluster.Cluster
	nodes   []*grpc.ClientConn
	behind  [3]bool // the node may lack the last write
	etcd    *grpc.ClientConn
	watches watches

	operations int // requests whose answers were compared
	revision   int64
	compacted  int64
	renewed    map[int64]time.Time // for each lease: before its last grant or keep-alive was sent
	reached    map[string]int
	seen       map[protoreflect.Descriptor]bool // messages, fields and enum values
}

func TestRandomSequence(t *testing.T) {
	seed := must(strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64))
	operations := must(strconv.Atoi(cmp.Or(os.Getenv("OPERATIONS"), "34000")))
	engine := os.Getenv("ENGINE")
	t.Logf("SEED=%d OPERATIONS=%d ENGINE=%s pytest tests/clients/test_differ.py -k Random", seed, operations, engine)
	s := &sequence{
		Rand: rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(engine))))), t: t, revision: 1,
		renewed: map[int64]time.Time{}, reached: map[string]int{}, seen: map[protoreflect.Descriptor]bool{},
	}
	// So most old values come from disk, and watchers fall behind.
	s.cluster, s.nodes = startSynod(t, "values_cache_bytes=4096", "watch_buffer_bytes=4096")
	_, etcd := startEtcd(t, 1)
	s.etcd = etcd[0]
	s.openWatches()
	rare := []func(){s.largeValues, s.restart, s.manyKeys, s.largeRequests, s.expire}
	for i, action := range rare {
		for s.operations < operations*(i+1)/len(rare) {
			s.step()
		}
		action()
	}
	s.resumeQuietWatches()
	s.settle()
	s.checkReached()
}

func (s *sequence) step() {
	switch n := s.IntN(1000); {
	case n < 230:
		s.ask("KV/Put", s.put())
	case n < 420:
		s.ask("KV/Range", s.get())
	case n < 470:
		s.ask("KV/RangeStream", s.get())
	case n < 510:
		s.ask("KV/DeleteRange", s.delete())
	case n < 840:
		s.ask("KV/Txn", s.txn(1))
	case n < 845:
		s.ask("KV/Txn", s.txnAtLimit())
	case n < 855:
		s.compact(s.compaction())
	case n < 885:
		s.grant()
	case n < 895:
		s.ask("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: s.lease()})
	case n < 920:
		s.ask("Lease/LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: s.lease(), Keys: s.oneIn(2)})
	case n < 930:
		s.ask("Lease/LeaseLeases", &pb.LeaseLeasesRequest{})
	case n < 940:
		s.ask("Lease/LeaseKeepAlive", several(s, 3, func() proto.Message {
			return &pb.LeaseKeepAliveRequest{ID: s.lease()}
		})...)
	default:
		s.watchStep()
	}
}

// ask compares one call, and returns etcd's answer.
func (s *sequence) ask(method string, requests ...proto.Message) answer {
	node := s.IntN(len(s.nodes))
	for _, request := range requests {
		s.addUnknownFields(request)
		s.see(request)
		if serializable(request) {
			s.catchUp(node)
		}
	}
	sent := time.Now()
	ours := call(s.t.Context(), s.nodes[node], method, requests...)
	if s.refusedOnPurpose(method, requests, ours) {
		return ours
	}
	theirs := call(s.t.Context(), s.etcd, method, requests...)
	for _, a := range []*answer{&ours, &theirs} {
		for _, m := range a.messages {
			anonymize(m)
		}
		if method == "KV/RangeStream" && a.err == nil {
			a.messages = []proto.Message{s.joinPages(a.messages)}
		}
	}
	s.operations++
	s.reached[method+" "+theirs.outcome()]++
	for i, m := range theirs.messages {
		s.see(m)
		s.learn(m, sent)
		if i < len(ours.messages) && !proto.Equal(ours.messages[i], m) {
			s.explain(requests[i], ours.messages[i], m)
		}
	}
	if !ours.equal(theirs) {
		s.differ(fmt.Sprintf("%s at node %d%s", method, node, show(requests...)), ours, theirs)
	}
	return theirs
}

func (s *sequence) differ(request string, ours, theirs any) {
	s.t.Fatalf("operation %d, at revision %d, compacted to %d: %s\nSynod: %v\netcd: %v",
		s.operations, s.revision, s.compacted, request, ours, theirs)
}

func (s *sequence) learn(response proto.Message, sent time.Time) {
	if revision := headerOf(response).GetRevision(); revision > s.revision {
		s.revision, s.behind = revision, [3]bool{true, true, true}
	}
	switch r := response.(type) {
	case *pb.LeaseGrantResponse:
		s.renewed[r.ID] = sent
	case *pb.LeaseKeepAliveResponse:
		s.renewed[r.ID] = sent
	case *pb.CompactionResponse:
		s.behind = [3]bool{true, true, true}
	}
}

func serializable(request proto.Message) bool {
	if txn, ok := request.(*pb.TxnRequest); ok {
		return !slices.ContainsFunc(slices.Concat(txn.Success, txn.Failure), func(op *pb.RequestOp) bool {
			return !op.GetRequestRange().GetSerializable()
		})
	}
	r, _ := request.(*pb.RangeRequest)
	return r.GetSerializable()
}

// catchUp makes sure that a node has all writes, like the one member of etcd.
func (s *sequence) catchUp(node int) {
	if s.behind[node] {
		must(0, call(s.t.Context(), s.nodes[node], "KV/Range", &pb.RangeRequest{Key: []byte("none")}).err)
		s.behind[node] = false
	}
}

// joinPages makes one Range answer of those of a RangeStream. Each server cuts them where it likes.
func (s *sequence) joinPages(pages []proto.Message) proto.Message {
	sum := &pb.RangeResponse{}
	for _, page := range pages {
		if sum.Header != nil || sum.More || sum.Count != 0 {
			s.t.Fatalf("operation %d: a page before the last has more than keys:%s", s.operations, show(pages...))
		}
		proto.Merge(sum, page.(*pb.RangeStreamResponse).RangeResponse)
	}
	if len(pages) > 1 {
		s.reached["several pages"]++
	}
	return sum
}

func (s *sequence) compact(r *pb.CompactionRequest) {
	s.settle() // or chance decides which watchers it overtakes
	if s.ask("KV/Compact", r).err == nil {
		s.compacted = r.Revision
	}
}

// grant keeps no lease that chance could end, or whose id the servers chose.
func (s *sequence) grant() {
	r := &pb.LeaseGrantRequest{ID: s.lease(), TTL: pick[int64](s, 3600, 86400, ttlMax, ttlMax+1, maxInt)}
	if !s.oneIn(4) && r.ID != 0 {
		s.ask("Lease/LeaseGrant", r)
		return
	}
	r = &pb.LeaseGrantRequest{ID: pick[int64](s, 0, 77), TTL: pick[int64](s, minInt, -1, 0, 1, 2, 3, ttlMax)}
	var answers [2]answer
	for i, conn := range []*grpc.ClientConn{pick(s, s.nodes...), s.etcd} {
		answers[i] = call(s.t.Context(), conn, "Lease/LeaseGrant", r)
		for _, m := range answers[i].messages {
			granted := m.(*pb.LeaseGrantResponse)
			call(s.t.Context(), conn, "Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: granted.ID})
			if anonymize(m); r.ID == 0 && granted.ID > 0 {
				granted.ID = 1
			}
		}
	}
	s.operations++
	s.reached[fmt.Sprint("grant of id ", r.ID)]++
	if !answers[0].equal(answers[1]) {
		s.differ("Lease/LeaseGrant"+show(r), answers[0], answers[1])
	}
}

// ---- What a sequence does once

// expire lets a lease with keys run out while a watcher looks on.
func (s *sequence) expire() {
	s.openWatches()
	s.watch(&pb.WatchCreateRequest{RangeEnd: fromKey, PrevKv: true})
	s.ask("Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: 78, TTL: 5})
	s.ask("KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{
		op(&pb.PutRequest{Key: []byte("b"), Lease: 78}), op(&pb.PutRequest{Key: []byte("a"), Lease: 78})}})
	for _, conn := range []*grpc.ClientConn{s.nodes[0], s.etcd} {
		until(s.t, "the lease expires", func() bool {
			return must(pb.NewKVClient(conn).Range(s.t.Context(), &pb.RangeRequest{Key: []byte("a")})).Count == 0
		})
	}
	s.ask("KV/Range", &pb.RangeRequest{Key: fromKey, RangeEnd: fromKey})
}

func until(t *testing.T, what string, condition func() bool) {
	for end := time.Now().Add(patience); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited in vain until ", what)
		}
	}
}

// restart makes Synod go on with what it finds on its disks.
func (s *sequence) restart() {
	s.settle()
	must(s.cluster.Do("kill", 3))
	must(s.cluster.Do("revive"))
	s.behind = [3]bool{true, true, true}
	s.openWatches()
}

// largeValues makes answers of several MB, and a revision that needs fragments.
func (s *sequence) largeValues() {
	s.openWatches()
	large := &pb.RangeRequest{Key: []byte("large"), RangeEnd: []byte("largf")}
	for _, fragment := range []bool{false, true} {
		s.watch(&pb.WatchCreateRequest{Key: large.Key, RangeEnd: large.RangeEnd, PrevKv: true, Fragment: fragment})
	}
	for i, size := range []int{requestBytesMax - 100, 700 << 10, 700 << 10, 1, 900 << 10} {
		s.ask("KV/Put", &pb.PutRequest{Key: fmt.Append(nil, "large", i), Value: bytes.Repeat([]byte{byte(i)}, size)})
	}
	s.ask("KV/Range", large)
	s.ask("KV/RangeStream", large)
	s.ask("KV/DeleteRange", &pb.DeleteRangeRequest{Key: large.Key, RangeEnd: large.RangeEnd, PrevKv: true})
	s.compact(&pb.CompactionRequest{Revision: s.revision + 1}) // its settle makes that revision
}

// manyKeys asks for ranges that Synod cannot count, sort or send in one turn.
func (s *sequence) manyKeys() {
	s.openWatches()
	key := func() []byte { return fmt.Appendf(nil, "m%04d", s.IntN(6000)) }
	all := &pb.DeleteRangeRequest{Key: []byte("m"), RangeEnd: []byte("n"), PrevKv: true}
	s.watch(&pb.WatchCreateRequest{Key: all.Key, RangeEnd: all.RangeEnd, PrevKv: true})
	s.ask("Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: 80, TTL: 3600})
	first := s.revision
	for range 60 {
		txn := &pb.TxnRequest{}
		for _, i := range s.Perm(6000)[:opsMax] {
			txn.Success = append(txn.Success, op(&pb.PutRequest{Key: fmt.Appendf(nil, "m%04d", i),
				Value: fmt.Appendf(nil, "%150d", s.IntN(3000)), Lease: maybe[int64](s, 2, 80)}))
		}
		s.ask("KV/Txn", txn)
		from := key()
		s.ask("KV/DeleteRange", &pb.DeleteRangeRequest{Key: from[:4], RangeEnd: from})
	}
	get := func() *pb.RangeRequest {
		r := s.get()
		r.Key, r.RangeEnd = pick(s, all.Key, all.Key, key()), pick(s, all.RangeEnd, fromKey, key())
		r.Limit, r.Revision = pick(s, 0, r.Limit, s.Int64N(5000)), maybe(s, 2, first+s.Int64N(s.revision-first))
		return r
	}
	for range 15 {
		s.ask("KV/Range", get())
		s.ask("KV/RangeStream", get())
		s.ask("KV/Txn", &pb.TxnRequest{Success: []*pb.RequestOp{op(get()), op(&pb.PutRequest{Key: key()}), op(get())}})
	}
	s.ask("Lease/LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: 80, Keys: true})
	s.ask("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: 80})
	s.ask("KV/DeleteRange", all)
	s.compact(&pb.CompactionRequest{Revision: s.revision + 1})
}

// largeRequests tries both limits of size, with requests that store nothing.
func (s *sequence) largeRequests() {
	for _, size := range []int{requestBytesMax - 100, requestBytesMax + 1, receiveBytesMax - 100, receiveBytesMax + 1} {
		filler := bytes.Repeat([]byte("x"), size)
		s.ask("KV/Range", &pb.RangeRequest{Key: filler})
		s.ask("KV/RangeStream", &pb.RangeRequest{Key: filler})
		s.ask("KV/DeleteRange", &pb.DeleteRangeRequest{Key: filler})
		s.ask("KV/Put", &pb.PutRequest{Value: filler})
		s.ask("KV/Put", &pb.PutRequest{Key: []byte("a"), Value: filler, Lease: 79})
		s.ask("KV/Txn", &pb.TxnRequest{Compare: []*pb.Compare{{Key: filler}}})
		s.ask("KV/Txn", &pb.TxnRequest{Failure: []*pb.RequestOp{op(&pb.PutRequest{Key: filler})}})
	}
}

// ---- What a sequence must reach

func (s *sequence) see(message proto.Message) {
	if _, rare := message.(*pb.WatchResponse); s.operations > 10000 && !rare {
		return // this is slow, and by now it has seen all others
	}
	walk(message.ProtoReflect(), func(m protoreflect.Message) {
		s.seen[m.Descriptor()] = true
		m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			s.seen[field] = true
			if field.Enum() != nil && !field.IsList() {
				s.seen[field.Enum().Values().ByNumber(v.Enum())] = true
			}
			return true
		})
	})
}

// checkReached wants every field of every message that it saw, every enum value, and these outcomes.
func (s *sequence) checkReached() {
	wanted := append([]string{"several pages", "grant of id 0", "grant of id 77", "unknown field",
		"KV/RangeStream " + noSortedStream,
		"KV/RangeStream Unimplemented RangeStream does not support revision filters"},
		slices.Concat(watchCases, explanations)...)
	reads := []error{nil, rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCInvalidSortOption,
		rpctypes.ErrGRPCCompacted, rpctypes.ErrGRPCFutureRev}
	puts := []error{nil, rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCKeyNotFound, rpctypes.ErrGRPCValueProvided,
		rpctypes.ErrGRPCLeaseProvided, rpctypes.ErrGRPCLeaseNotFound, rpctypes.ErrGRPCRequestTooLarge}
	for method, errs := range map[string][]error{
		"KV/Range":              reads,
		"KV/RangeStream":        reads,
		"KV/Put":                puts,
		"KV/DeleteRange":        {nil, rpctypes.ErrGRPCEmptyKey, rpctypes.ErrGRPCRequestTooLarge},
		"KV/Txn":                slices.Concat(reads, puts, []error{rpctypes.ErrGRPCTooManyOps, rpctypes.ErrGRPCDuplicateKey}),
		"KV/Compact":            {nil, rpctypes.ErrGRPCCompacted, rpctypes.ErrGRPCFutureRev},
		"Lease/LeaseGrant":      {nil, rpctypes.ErrGRPCLeaseExist, rpctypes.ErrGRPCLeaseTTLTooLarge},
		"Lease/LeaseRevoke":     {nil, rpctypes.ErrGRPCLeaseNotFound},
		"Lease/LeaseTimeToLive": {nil},
		"Lease/LeaseLeases":     {nil},
		"Lease/LeaseKeepAlive":  {nil},
	} {
		for _, err := range errs {
			wanted = append(wanted, method+" "+answer{err: err}.outcome())
		}
	}
	missed := slices.DeleteFunc(wanted, func(what string) bool { return s.reached[what] > 0 })
	for d := range s.seen {
		message, _ := d.(protoreflect.MessageDescriptor)
		for i := 0; message != nil && i < message.Fields().Len(); i++ {
			field := message.Fields().Get(i)
			if !s.seen[field] && field.FullName() != "etcdserverpb.LeaseGrantResponse.error" { // never set
				missed = append(missed, string(field.FullName()))
			}
			for k := 1; field.Enum() != nil && !field.IsList() && k < field.Enum().Values().Len(); k++ {
				if value := field.Enum().Values().Get(k); !s.seen[value] {
					missed = append(missed, string(value.FullName()))
				}
			}
		}
	}
	for _, what := range slices.Sorted(maps.Keys(s.reached)) {
		s.t.Logf("%7d %s", s.reached[what], what)
	}
	if len(missed) > 0 {
		s.t.Errorf("%d operations did not reach:\n%s", s.operations, strings.Join(missed, "\n"))
	}
}
