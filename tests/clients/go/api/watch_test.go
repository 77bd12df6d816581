package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	v3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

type create = pb.WatchCreateRequest

// A stream is a Watch call without the client library, which hides ids, fragments and resumption.
type stream struct {
	*fixture
	pb.Watch_WatchClient
}

func (f *fixture) stream() stream {
	client := pb.NewWatchClient(f.c.ActiveConnection())
	return stream{f, must(client.Watch(f.ctx, grpc.MaxCallRecvMsgSize(1<<30)))}
}

func (f *fixture) watch(r *create) stream {
	s := f.stream()
	f.False(s.create(r).Canceled)
	return s
}

func (s stream) create(r *create) *pb.WatchResponse {
	check(s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	answer := must(s.Recv())
	s.True(answer.Created)
	s.Empty(answer.Events)
	return answer
}

func (s stream) cancel(id int64) {
	r := &pb.WatchCancelRequest{WatchId: id}
	check(s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: r}}))
}

func (s stream) requestProgress() {
	r := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	check(s.Send(&pb.WatchRequest{RequestUnion: r}))
}

// expect checks the next events, and that no revision is split over two responses.
func (s stream) expect(wanted string) (events []*mvccpb.Event) {
	for last := int64(0); len(events) < len(strings.Fields(wanted)); {
		answer := must(s.Recv())
		s.NotEmpty(answer.Events, answer)
		s.Greater(answer.Events[0].Kv.ModRevision, last)
		events = append(events, answer.Events...)
		last = events[len(events)-1].Kv.ModRevision
		s.GreaterOrEqual(answer.Header.Revision, last)
	}
	s.Equal(wanted, describe(events))
	return events
}

var a, b, c, zero = []byte("a"), []byte("b"), []byte("c"), []byte{0}

func filters(types ...pb.WatchCreateRequest_FilterType) []pb.WatchCreateRequest_FilterType {
	return types
}

func TestWatchIdsAndRefusals(t *testing.T) {
	s := start(t).stream()
	header := must(s.c.Put(s.ctx, "a", "1")).Header
	for _, id := range [][2]int64{{0, 0}, {0, 1}, {2, 2}, {0, 3}, {77, 77}, {0, 4}} {
		answer := s.create(&create{Key: a, WatchId: id[0]})
		s.Equal(id[1], answer.WatchId)
		s.EqualExportedValues(header, answer.Header)
	}
	for r, reason := range map[*create]string{
		{Key: a, WatchId: 77}:       "mvcc: duplicate watch ID provided on the WatchStream",
		{Key: a, RangeEnd: a}:       "mvcc: watcher range is empty",
		{Key: b, RangeEnd: a}:       "mvcc: watcher range is empty",
		{Key: a, StartRevision: -1}: "etcdserver: mvcc: required revision has been compacted",
	} {
		s.EqualExportedValues(&pb.WatchResponse{Header: header, WatchId: -1, Created: true,
			Canceled: true, CancelReason: reason}, s.create(r))
	}
	s.Zero(s.stream().create(&create{Key: a}).WatchId)
}

func TestWatchSelectsTheSameLiveAndFromHistory(t *testing.T) {
	f := start(t)
	cases := map[*create]string{
		{Key: a}:                 "a=1 a=2 -a a=3",
		{}:                       "\x00=1",
		{Key: a, RangeEnd: c}:    "a=1 b=1 a=2 -a -b a=3",
		{Key: b, RangeEnd: zero}: "c=1 b=1 -b -c",
		{RangeEnd: zero}:         "a=1 c=1 b=1 a=2 -a -b -c a=3 \x00=1",
		{Key: a, PrevKv: true}:   "a=1(0) a=2(1) -a(2) a=3",

		{Key: a, Filters: filters(pb.WatchCreateRequest_NOPUT)}:    "-a",
		{Key: a, Filters: filters(pb.WatchCreateRequest_NODELETE)}: "a=1 a=2 a=3",
	}
	f.put("a", "0")
	live := map[*create]stream{}
	for r := range cases {
		live[r] = f.watch(r)
	}
	first := f.put("a", "1")
	must(f.c.Txn(f.ctx).Then(v3.OpPut("c", "1"), v3.OpPut("b", "1"), v3.OpPut("a", "2")).Commit())
	f.delete("a", v3.WithFromKey())
	f.put("a", "3")
	f.put("\x00", "1")
	for r, wanted := range cases {
		r.StartRevision = first
		f.EqualExportedValues(live[r].expect(wanted), f.watch(r).expect(wanted))
	}
}

func TestWatchEventFields(t *testing.T) {
	s := start(t).watch(&create{Key: a, PrevKv: true})
	s.put("a", "1")
	s.put("a", "2", v3.WithLease(s.grant(60)))
	stored := s.get("a")[0]
	deleted := s.delete("a")
	events := s.expect("a=1 a=2(1) -a(2)")
	s.True(events[0].IsCreate())
	s.EqualExportedValues(stored, events[1].Kv)
	s.EqualExportedValues(stored, events[2].PrevKv)
	s.EqualExportedValues(&mvccpb.KeyValue{Key: a, ModRevision: deleted}, events[2].Kv)
}

func TestWatchFromTheFutureWaits(t *testing.T) {
	f := start(t)
	s := f.watch(&create{Key: a, StartRevision: f.put("a", "0") + 3})
	for _, value := range []string{"1", "2", "3"} {
		f.put("a", value)
	}
	s.expect("a=3")
}

func TestWatchAtAndBelowACompaction(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	floor := f.put("a", "2")
	deleted := f.delete("a")
	must(f.c.Compact(f.ctx, floor, v3.WithCompactPhysical()))
	f.watch(&create{Key: a, StartRevision: floor, PrevKv: true}).expect("a=2 -a(2)")

	answer := must(f.watch(&create{Key: a, StartRevision: floor - 1, WatchId: 5}).Recv())
	f.EqualExportedValues(&pb.WatchResponse{Header: answer.Header, WatchId: 5, Canceled: true,
		CompactRevision: floor}, answer)
	refusal := <-f.c.Watch(f.ctx, "a", v3.WithRev(floor-1))
	f.ErrorIs(refusal.Err(), rpctypes.ErrCompacted)

	must(f.c.Compact(f.ctx, deleted, v3.WithCompactPhysical()))
	f.watch(&create{Key: a, StartRevision: deleted, PrevKv: true}).expect("-a")
}

func TestWatchCancelAndHalfClose(t *testing.T) {
	s := start(t).watch(&create{Key: b})
	id := s.create(&create{Key: a}).WatchId
	s.cancel(99)
	check(s.Send(&pb.WatchRequest{}))
	s.cancel(id)
	answer := must(s.Recv())
	s.EqualExportedValues(&pb.WatchResponse{Header: answer.Header, WatchId: id, Canceled: true}, answer)
	check(s.CloseSend())
	s.put("a", "1")
	s.put("b", "1")
	s.expect("b=1")
}

func TestWatchFragmentsOnlyIfAllowed(t *testing.T) {
	f := start(t)
	for i := range 7 {
		f.put(fmt.Sprint("a", i), strings.Repeat("x", 600<<10))
	}
	whole := f.watch(&create{Key: a, RangeEnd: b, PrevKv: true})
	split := f.watch(&create{Key: a, RangeEnd: b, PrevKv: true, Fragment: true})
	deleted := f.delete("a", v3.WithPrefix())
	f.Equal(7, len(must(whole.Recv()).Events))
	for _, count := range []int{3, 3, 1} { // 2 MiB at most
		answer := must(split.Recv())
		f.Equal(count, len(answer.Events))
		f.Equal(count == 3, answer.Fragment)
	}
	joined := <-f.c.Watch(f.ctx, "a", v3.WithPrefix(), v3.WithPrevKV(), v3.WithFragment(),
		v3.WithRev(deleted))
	f.Equal(7, len(joined.Events))
}

func TestWatchNotifiesOfProgressDespiteAFilter(t *testing.T) {
	s := start(t).watch(&create{Key: b})
	id := s.create(&create{Key: a, ProgressNotify: true,
		Filters: filters(pb.WatchCreateRequest_NOPUT)}).WatchId
	revision := s.put("a", "1")
	s.until(func() bool {
		answer := must(s.Recv())
		s.EqualExportedValues(&pb.WatchResponse{Header: answer.Header, WatchId: id}, answer)
		return answer.Header.Revision == revision
	})
	before := time.Now()
	s.delete("a")
	s.until(func() bool { return len(must(s.Recv()).Events) > 0 })
	s.Empty(must(s.Recv()).Events)
	s.Greater(time.Since(before), progressInterval, "an event stands in for a notification")
}

func TestWatchProgressNeverOvertakesEvents(t *testing.T) {
	f := start(t)
	first := f.put("a", "")
	for range 100 {
		f.put("a", strings.Repeat("x", 50<<10))
	}
	last := f.put("b", "")
	s := f.watch(&create{Key: a, StartRevision: first})
	for seen := 0; ; {
		s.requestProgress() // etcd drops it while a watcher is behind
		answer := must(s.Recv())
		if seen += len(answer.Events); answer.WatchId == -1 {
			f.Equal(101, seen)
			f.Equal(last, answer.Header.Revision)
			return
		}
	}
}

func TestWatchThatIsNotReadHoldsBackNobodyAndLosesNothing(t *testing.T) {
	f := start(t)
	slow, fast := f.watch(&create{Key: a}), f.watch(&create{Key: a})
	var revisions []int64
	for range 100 {
		revisions = append(revisions, f.put("a", strings.Repeat("x", 300<<10)))
		f.Equal(1, len(must(fast.Recv()).Events))
	}
	for len(revisions) > 0 {
		for _, e := range must(slow.Recv()).Events {
			f.Equal(revisions[0], e.Kv.ModRevision)
			revisions = revisions[1:]
		}
	}
}
