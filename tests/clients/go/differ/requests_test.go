package differ

import (
	"fmt"
	"math"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	minInt = math.MinInt64
	maxInt = math.MaxInt64
	ttlMax = 9_000_000_000
	opsMax = 128
)

var fromKey = []byte{0} // as a range_end

func (s *sequence) oneIn(n int) bool { return s.IntN(n) == 0 }

func pick[T any](s *sequence, choices ...T) T { return choices[s.IntN(len(choices))] }

// maybe gives the value once in n times, and else zero.
func maybe[T any](s *sequence, n int, value T) (result T) {
	if s.oneIn(n) {
		result = value
	}
	return result
}

func several[T any](s *sequence, most int, one func() T) (list []T) {
	for range s.IntN(most + 1) {
		list = append(list, one())
	}
	return list
}

// enum gives one of `count` values, or rarely one that does not exist.
func (s *sequence) enum(count int) int32 {
	if s.oneIn(60) {
		return pick(s, int32(count), -1, math.MaxInt32)
	}
	return int32(s.IntN(count))
}

// key comes from so few that requests meet.
func (s *sequence) key() []byte {
	switch {
	case s.oneIn(150):
		return nil
	case s.oneIn(2):
		return fmt.Appendf(nil, "k%02d", s.IntN(24))
	}
	return []byte(pick(s, "\x00", "\x00\x00", "a", "a\x00", "a\xff", "aa", "b", "k", "\x7f", "\x80", "\xff",
		"\xff\xff", strings.Repeat("z", 300)))
}

// span gives a key, and once in n times an end.
func (s *sequence) span(n int) (key, end []byte) {
	key = s.key()
	if !s.oneIn(n) {
		return key, nil
	}
	switch s.IntN(6) {
	case 0:
		return fromKey, fromKey
	case 1:
		return key, fromKey
	case 2:
		return []byte("k"), []byte("l")
	case 3:
		return key, append(key[:len(key):len(key)], pick[byte](s, 0, 0xff))
	}
	return key, s.key() // may be empty, or the wrong way round
}

func (s *sequence) value() []byte {
	if s.oneIn(3) {
		return fmt.Append(nil, s.IntN(1000), strings.Repeat("v", maybe(s, 20, s.IntN(2000))))
	}
	return []byte(pick(s, "", "\x00", "1", "10", "2", "\xff"))
}

func (s *sequence) lease() int64 { return pick[int64](s, 0, 1, 2, 3, 1<<32, -1, minInt, maxInt) }

func (s *sequence) someRevision() int64 {
	switch s.IntN(8) {
	case 0:
		return pick[int64](s, minInt, -2, -1, 0, 1, 2, maxInt)
	case 1:
		return s.compacted + s.Int64N(3) - 1
	case 2, 3:
		return s.revision + s.Int64N(4) - 2
	}
	return s.compacted + s.Int64N(s.revision-s.compacted+1)
}

func (s *sequence) get() *pb.RangeRequest {
	r := &pb.RangeRequest{Revision: maybe(s, 3, s.someRevision()), Serializable: s.oneIn(4),
		KeysOnly: s.oneIn(5), CountOnly: s.oneIn(10),
		Limit: maybe(s, 2, pick[int64](s, 1, 1, 2, 3, 5, 10, 16, 17, s.Int64N(40), -1, minInt, maxInt))}
	r.Key, r.RangeEnd = s.span(pick(s, 1, 1, 4))
	if s.oneIn(2) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(s.enum(3)), pb.RangeRequest_SortTarget(s.enum(5))
	}
	if s.oneIn(4) {
		for _, filter := range []*int64{&r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision} {
			*filter = maybe(s, 3, s.someRevision())
		}
	}
	return r
}

func (s *sequence) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: s.key(), PrevKv: s.oneIn(2), IgnoreValue: s.oneIn(12), IgnoreLease: s.oneIn(12)}
	if !r.IgnoreValue || s.oneIn(10) {
		r.Value = s.value()
	}
	if !r.IgnoreLease || s.oneIn(3) {
		r.Lease = maybe(s, 3, s.lease())
	}
	return r
}

func (s *sequence) delete() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{PrevKv: s.oneIn(2)}
	r.Key, r.RangeEnd = s.span(6)
	return r
}

func (s *sequence) compaction() *pb.CompactionRequest {
	r := &pb.CompactionRequest{Revision: s.someRevision(), Physical: s.oneIn(8)}
	if s.operations < 1000 { // a store that was never compacted has corners of its own
		r.Revision = min(r.Revision, 0)
	}
	return r
}

func (s *sequence) compare() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(s.enum(4)), Target: pb.Compare_CompareTarget(s.enum(5))}
	c.Key, c.RangeEnd = s.span(4)
	operand, revision := c.Target, pick(s, 0, s.someRevision(), s.revision-s.Int64N(20))
	if s.oneIn(15) {
		operand = pb.Compare_CompareTarget(s.IntN(6)) // of another target, or none
	}
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: pick[int64](s, 0, 1, 2, 3, -1, minInt, maxInt)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: revision}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: revision}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: s.value()}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: maybe(s, 2, s.lease())}
	}
	return c
}

func op(request proto.Message) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}

func (s *sequence) txn(depth int) *pb.TxnRequest {
	one := func() *pb.RequestOp {
		switch n := s.IntN(300); {
		case n == 0:
			return &pb.RequestOp{}
		case n < 45 && depth < 4:
			return op(s.txn(depth + 1))
		case n < 150:
			return op(s.get())
		case n < 255:
			return op(s.put())
		}
		return op(s.delete())
	}
	return &pb.TxnRequest{Compare: several(s, 2, s.compare), Success: several(s, 4, one), Failure: several(s, 3, one)}
}

// txnAtLimit has about as many operations or levels as are allowed.
func (s *sequence) txnAtLimit() *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	levels := pick(s, 0, 0, 1, 2, depthMax-1, depthMax)
	for i := range opsMax - levels + s.IntN(3) - 1 {
		txn.Compare = append(txn.Compare, &pb.Compare{Key: []byte("none")})
		txn.Success = append(txn.Success, op(&pb.RangeRequest{Key: fmt.Appendf(nil, "k%02d", i)}))
	}
	txn = pick(s, &pb.TxnRequest{Compare: txn.Compare}, &pb.TxnRequest{Success: txn.Success},
		&pb.TxnRequest{Failure: txn.Success}, txn)
	for range levels {
		txn = &pb.TxnRequest{Success: []*pb.RequestOp{op(txn)}}
	}
	return txn
}

// addUnknownFields makes some requests look like those of a newer client. In a grant, 1000 and 1001
// are fields that Synod keeps for itself.
func (s *sequence) addUnknownFields(request proto.Message) {
	if !s.oneIn(15) {
		return
	}
	walk(request.ProtoReflect(), func(m protoreflect.Message) {
		number := pick[protowire.Number](s, 15, 63, 2047, protowire.MaxValidNumber)
		m.SetUnknown(pick(s, nil,
			protowire.AppendVarint(protowire.AppendTag(nil, pick(s, number, 1000, 1001), protowire.VarintType), 1<<63|1),
			protowire.AppendFixed32(protowire.AppendTag(nil, number, protowire.Fixed32Type), 1),
			protowire.AppendFixed64(protowire.AppendTag(nil, number, protowire.Fixed64Type), 1),
			protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), []byte("\x0a\xff"))))
	})
	s.reached["unknown field"]++
}
