package differ

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

// The differences that docs/reference/etcd-differences.md explains. A sequence must meet each, so none outlives its cause.
const (
	putAndOpenDelete   = "explained: a put, and a delete from a key on that covers it"
	putAndNestedDelete = "explained: a nested put, and a later nested delete that covers it"
	tooDeep            = "explained: more than 16 levels of transactions"
	sortedStream       = "explained: a RangeStream with a sort target and no order"
	keysOnlyLease      = "explained: keys_only tells the lease"
	limitBeforeSort    = "explained: etcd cuts before it sorts, if no order is given"
	orderOfTies        = "explained: the order of ties among more than 12 keys"
	orderOfLeaseKeys   = "explained: the order of a lease's keys"
	secondCancel       = "explained: no answer to the cancel of a compacted watcher"
)

var explanations = []string{putAndOpenDelete, putAndNestedDelete, tooDeep, sortedStream, keysOnlyLease, limitBeforeSort,
	orderOfTies, orderOfLeaseKeys, secondCancel}

const (
	depthMax       = 16
	noSortedStream = "Unimplemented RangeStream does not support custom sort orders"
)

// refusedOnPurpose tells whether Synod has refused a request by a rule that etcd lacks. Then etcd
// only gets to check it: a transaction goes into a branch that does not run.
func (s *sequence) refusedOnPurpose(method string, requests []proto.Message, ours answer) bool {
	if ours.err == nil || len(requests) != 1 {
		return false
	}
	why, idle := "", requests[0]
	switch r := idle.(type) {
	case *pb.TxnRequest:
		idle = &pb.TxnRequest{Failure: []*pb.RequestOp{op(r)}}
		if ours.equal(answer{err: rpctypes.ErrGRPCDuplicateKey}) {
			why = cmp.Or(overlooked(r.Success), overlooked(r.Failure))
		} else if ours.equal(answer{err: rpctypes.ErrGRPCTooManyOps}) && depth(r) > depthMax {
			why = tooDeep
		}
	case *pb.RangeRequest:
		idle = &pb.RangeRequest{Key: r.Key, SortTarget: r.SortTarget}
		if ours.outcome() == noSortedStream && r.SortOrder == pb.RangeRequest_NONE && r.SortTarget != pb.RangeRequest_KEY {
			why = sortedStream
		}
	}
	if why == "" {
		return false
	}
	if theirs := call(s.t.Context(), s.etcd, method, idle); theirs.err == nil {
		s.reached[why]++
	} else if !ours.equal(theirs) {
		s.differ(method+show(idle), ours, theirs)
	}
	return true
}

func depth(txn *pb.TxnRequest) (levels int) {
	for _, o := range slices.Concat(txn.GetSuccess(), txn.GetFailure()) {
		if o.GetRequestTxn() != nil {
			levels = max(levels, depth(o.GetRequestTxn()))
		}
	}
	return levels + 1
}

// writes gives the puts and deletes of an operation and of all in it.
func writes(o *pb.RequestOp) []*pb.RequestOp {
	all := []*pb.RequestOp{o}
	for _, inner := range slices.Concat(o.GetRequestTxn().GetSuccess(), o.GetRequestTxn().GetFailure()) {
		all = append(all, writes(inner)...)
	}
	return slices.DeleteFunc(all, func(o *pb.RequestOp) bool {
		return o.GetRequestPut() == nil && o.GetRequestDeleteRange() == nil
	})
}

// overlooked looks in a branch for a put and a delete of the same key that etcd does not see.
func overlooked(branch []*pb.RequestOp) string {
	for i, putter := range branch {
		if txn := putter.GetRequestTxn(); txn != nil {
			if why := cmp.Or(overlooked(txn.Success), overlooked(txn.Failure)); why != "" {
				return why
			}
		}
		for k, deleter := range branch {
			for _, p := range writes(putter) {
				for _, d := range writes(deleter) {
					switch put, del := p.GetRequestPut(), d.GetRequestDeleteRange(); {
					case i == k || put == nil || del == nil || !covers(del, put.Key):
					case bytes.Equal(del.RangeEnd, fromKey):
						return putAndOpenDelete
					case i < k && p != putter && d != deleter:
						return putAndNestedDelete
					}
				}
			}
		}
	}
	return ""
}

func covers(d *pb.DeleteRangeRequest, key []byte) bool {
	if len(d.RangeEnd) == 0 {
		return bytes.Equal(d.Key, key)
	}
	return bytes.Compare(d.Key, key) <= 0 && (bytes.Equal(d.RangeEnd, fromKey) || bytes.Compare(key, d.RangeEnd) < 0)
}

// explain takes out of two responses what may differ, and nothing else.
func (s *sequence) explain(request, ours, theirs proto.Message) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		s.explainRange(r, ours.(*pb.RangeResponse), theirs.(*pb.RangeResponse))
	case *pb.TxnRequest:
		s.explainTxn(r, ours.(*pb.TxnResponse), theirs.(*pb.TxnResponse))
	case *pb.LeaseTimeToLiveRequest:
		a, b := ours.(*pb.LeaseTimeToLiveResponse), theirs.(*pb.LeaseTimeToLiveResponse)
		if !slices.IsSortedFunc(b.Keys, bytes.Compare) {
			slices.SortFunc(b.Keys, bytes.Compare)
			s.reached[orderOfLeaseKeys]++
		}
		// Two clocks. Ours must leave what the last renewal promised (K6).
		if passed := int64(time.Since(s.renewed[r.ID]).Seconds()); b.TTL >= 0 && a.TTL < b.GrantedTTL && a.TTL >= b.GrantedTTL-passed-1 {
			a.TTL = b.TTL
		}
	case *pb.LeaseLeasesRequest: // both order them by their own timers
		for _, list := range []proto.Message{ours, theirs} {
			slices.SortFunc(list.(*pb.LeaseLeasesResponse).Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
		}
	}
}

func (s *sequence) explainTxn(r *pb.TxnRequest, ours, theirs *pb.TxnResponse) {
	branch := r.Failure
	if theirs.Succeeded {
		branch = r.Success
	}
	for i := 0; i < len(branch) && len(ours.Responses) == len(branch); i++ {
		a, b := ours.Responses[i], theirs.Responses[i]
		if a.GetResponseRange() != nil && b.GetResponseRange() != nil {
			s.explainRange(branch[i].GetRequestRange(), a.GetResponseRange(), b.GetResponseRange())
		} else if a.GetResponseTxn() != nil && b.GetResponseTxn() != nil {
			s.explainTxn(branch[i].GetRequestTxn(), a.GetResponseTxn(), b.GetResponseTxn())
		}
	}
}

func (s *sequence) explainRange(r *pb.RangeRequest, ours, theirs *pb.RangeResponse) {
	for _, kv := range ours.Kvs {
		if r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE && kv.Lease != 0 {
			kv.Lease = 0
			s.reached[keysOnlyLease]++
		}
	}
	if r.SortTarget == pb.RangeRequest_KEY || len(ours.Kvs) != len(theirs.Kvs) || proto.Equal(ours, theirs) {
		return
	}
	filtered := r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision != 0
	if r.SortOrder == pb.RangeRequest_NONE && !filtered && theirs.More && theirs.Count > r.Limit+1 {
		ours.Kvs, theirs.Kvs = nil, nil
		s.reached[limitBeforeSort]++
	} else if theirs.Count > 12 { // up to there Go's sort is stable
		orderTies(r.SortTarget, theirs.Kvs)
		if ours.More { // the limit may have cut the last tie
			blurLastTie(r.SortTarget, ours.Kvs)
			blurLastTie(r.SortTarget, theirs.Kvs)
		}
		if r.KeysOnly && r.SortTarget == pb.RangeRequest_VALUE { // nobody can see which are ties
			orderTies(r.SortTarget, ours.Kvs)
		}
		s.reached[orderOfTies]++
	}
}

// rank is the part of a key-value pair that a sort looks at.
func rank(target pb.RangeRequest_SortTarget, kv *mvccpb.KeyValue) *mvccpb.KeyValue {
	switch target {
	case pb.RangeRequest_VERSION:
		return &mvccpb.KeyValue{Version: kv.Version}
	case pb.RangeRequest_CREATE:
		return &mvccpb.KeyValue{CreateRevision: kv.CreateRevision}
	case pb.RangeRequest_MOD:
		return &mvccpb.KeyValue{ModRevision: kv.ModRevision}
	}
	return &mvccpb.KeyValue{Value: kv.Value}
}

func lastTie(target pb.RangeRequest_SortTarget, kvs []*mvccpb.KeyValue) []*mvccpb.KeyValue {
	first := len(kvs)
	for first > 0 && proto.Equal(rank(target, kvs[first-1]), rank(target, kvs[len(kvs)-1])) {
		first--
	}
	return kvs[first:]
}

func orderTies(target pb.RangeRequest_SortTarget, kvs []*mvccpb.KeyValue) {
	for len(kvs) > 0 {
		tie := lastTie(target, kvs)
		slices.SortFunc(tie, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
		kvs = kvs[:len(kvs)-len(tie)]
	}
}

func blurLastTie(target pb.RangeRequest_SortTarget, kvs []*mvccpb.KeyValue) {
	tie := lastTie(target, kvs)
	for i, kv := range tie {
		tie[i] = rank(target, kv)
	}
}

func (s *sequence) explainEvent(watcher *pb.WatchCreateRequest, ours, theirs *mvccpb.Event) {
	// Synod has the value before the compact revision until its sweep begins, so chance decides.
	if watcher.PrevKv && theirs.PrevKv == nil && theirs.Kv.ModRevision == s.compacted {
		ours.PrevKv = nil
	}
}
