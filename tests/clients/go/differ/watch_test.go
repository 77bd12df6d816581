package differ

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// watches is a Watch stream at each server, with the same watchers. A server may put any number of
// revisions into a response, and serve its watchers in any order. So the events of each watcher are
// collected, and compared when both have caught up. All other responses are compared as they are.
type watches struct {
	node         int
	ours, theirs *stream
	close        func()
	watchers     map[int64]*pb.WatchCreateRequest
}

type stream struct {
	pb.Watch_WatchClient
	responses chan *pb.WatchResponse // closed at an error
	err       error
	events    map[int64][]*mvccpb.Event
	complete  map[int64]int64 // the revision up to which a watcher was told that it has everything
}

var watchCases = []string{"watch: created", "watch: canceled", "watch: compacted", "watch: old events",
	"watch: future start", "watch: fragment", "watch: progress notification",
	"watch: mvcc: watcher range is empty", "watch: mvcc: duplicate watch ID provided on the WatchStream",
	"watch: etcdserver: mvcc: required revision has been compacted"}

func newStream(ctx context.Context, conn *grpc.ClientConn) *stream {
	w := &stream{Watch_WatchClient: must(pb.NewWatchClient(conn).Watch(ctx)),
		responses: make(chan *pb.WatchResponse, 1<<14), events: map[int64][]*mvccpb.Event{}, complete: map[int64]int64{}}
	go func() {
		defer close(w.responses)
		for {
			response, err := w.Recv()
			if w.err = err; err != nil {
				return
			}
			anonymize(response)
			w.responses <- response
		}
	}()
	return w
}

// openWatches breaks the streams off, with their watchers and whatever is under way.
func (s *sequence) openWatches() {
	if s.watches.close != nil {
		s.watches.close()
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	node := s.IntN(len(s.nodes))
	s.watches = watches{node, newStream(ctx, s.nodes[node]), newStream(ctx, s.etcd), cancel, map[int64]*pb.WatchCreateRequest{}}
}

func (s *sequence) watchStep() {
	ids := slices.Sorted(maps.Keys(s.watches.watchers))
	switch n := s.IntN(100); {
	case n < 2:
		s.settle()
		s.openWatches()
	case n < 8: // no answer is due, and settle would notice one
		s.send(pick(s, &pb.WatchRequest{}, cancelRequest(99999), cancelRequest(-1)))
	case n < 15+4*len(ids) && len(ids) > 0:
		s.settle()
		s.cancel(pick(s, ids...))
	default:
		r := &pb.WatchCreateRequest{PrevKv: s.oneIn(2), Fragment: s.oneIn(4), ProgressNotify: s.oneIn(3),
			StartRevision: maybe(s, 4, s.someRevision()),
			WatchId:       maybe(s, 3, pick[int64](s, 1, 2, 3, 20, -2, minInt, maxInt)),
			Filters: maybe(s, 3, several(s, 3, func() pb.WatchCreateRequest_FilterType {
				return pb.WatchCreateRequest_FilterType(s.enum(2))
			}))}
		r.Key, r.RangeEnd = s.span(pick(s, 1, 2))
		s.watch(r)
	}
}

// resumeQuietWatches starts watchers far back in a history that seldom changes their keys, so that
// Synod leaps from one event to the next.
func (s *sequence) resumeQuietWatches() {
	s.settle()
	s.openWatches()
	key := func() []byte { return fmt.Append(nil, "quiet", s.IntN(6)) }
	for range 3 {
		first := s.revision
		for range 1000 {
			switch s.IntN(100) {
			case 0, 1:
				s.ask("KV/Put", &pb.PutRequest{Key: key(), Value: key()})
			case 2:
				s.ask("KV/DeleteRange", &pb.DeleteRangeRequest{Key: key(), RangeEnd: maybe(s, 2, key())})
			default:
				s.ask("KV/Put", &pb.PutRequest{Key: []byte("busy"), Value: make([]byte, 2000)})
			}
		}
		s.compact(&pb.CompactionRequest{Revision: first + 100})
		for range 20 {
			s.watch(&pb.WatchCreateRequest{Key: key(), RangeEnd: maybe(s, 2, []byte("quiet9")), PrevKv: s.oneIn(2),
				ProgressNotify: s.oneIn(2), StartRevision: s.compacted + s.Int64N(s.revision-s.compacted)})
		}
		s.settle()
	}
}

func cancelRequest(id int64) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
}

var progressRequest = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}

func (s *sequence) send(request *pb.WatchRequest) {
	s.addUnknownFields(request)
	s.see(request)
	s.catchUp(s.watches.node)
	s.watches.ours.Send(request) // the next response tells what went wrong
	s.watches.theirs.Send(request)
}

// reply compares the next responses that are more than events.
func (s *sequence) reply(request *pb.WatchRequest) *pb.WatchResponse {
	ours, theirs := s.next(s.watches.ours, patience), s.nextOfEtcd()
	s.operations++
	if ours == nil || !proto.Equal(ours, theirs) {
		s.differ("Watch"+show(request), show(ours), show(theirs))
	}
	return theirs
}

func (s *sequence) watch(r *pb.WatchCreateRequest) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
	s.send(request)
	created := s.reply(request)
	if created.Canceled {
		s.reached["watch: "+created.CancelReason]++
		return
	}
	s.reached["watch: created"]++
	id := created.WatchId
	s.watches.watchers[id] = r
	delete(s.watches.ours.complete, id)
	switch {
	case r.StartRevision == 0:
	case r.StartRevision < s.compacted:
		s.reply(request)
		s.reached["watch: compacted"]++
		delete(s.watches.watchers, id)
		s.send(cancelRequest(id))
		if s.nextOfEtcd().GetCanceled() {
			s.reached[secondCancel]++
		}
	case r.StartRevision <= s.revision:
		s.reached["watch: old events"]++
	default:
		s.reached["watch: future start"]++
	}
}

func (s *sequence) cancel(id int64) {
	if s.watches.watchers[id] != nil {
		s.send(cancelRequest(id))
		s.reply(cancelRequest(id))
		s.reached["watch: canceled"]++
		delete(s.watches.watchers, id)
	}
}

// settle waits until all watchers have everything, and compares their events.
func (s *sequence) settle() {
	w := &s.watches
	s.ask("KV/Put", &pb.PutRequest{Key: []byte("settle")}) // so that no older progress counts
	for _, id := range slices.Sorted(maps.Keys(w.watchers)) {
		if w.watchers[id].StartRevision > s.revision { // it holds back all progress
			s.cancel(id)
		}
	}
	if len(w.watchers) == 0 {
		return
	}
	s.send(progressRequest)
	ours := s.next(w.ours, patience)
	var theirs *pb.WatchResponse
	for end := time.Now().Add(patience); theirs.GetHeader().GetRevision() < s.revision && time.Now().Before(end); {
		if theirs = s.next(w.theirs, 20*time.Millisecond); theirs == nil {
			w.theirs.Send(progressRequest) // etcd drops the request while a watcher is behind
		}
	}
	if s.operations++; ours == nil || !proto.Equal(ours, theirs) {
		s.differ("Watch"+show(progressRequest), show(ours), show(theirs))
	}
	for id, watcher := range w.watchers {
		s.compareEvents(watcher, w.ours.events[id], w.theirs.events[id])
		delete(w.ours.events, id)
		delete(w.theirs.events, id)
	}
	if len(w.ours.events) > 0 {
		s.differ("events for no watcher", w.ours.events, w.theirs.events)
	}
}

func (s *sequence) compareEvents(watcher *pb.WatchCreateRequest, ours, theirs []*mvccpb.Event) {
	for i := range max(len(ours), len(theirs)) {
		if i < min(len(ours), len(theirs)) {
			if s.explainEvent(watcher, ours[i], theirs[i]); proto.Equal(ours[i], theirs[i]) {
				s.reached["watch: events"]++
				continue
			}
		}
		s.differ("the events of the watcher"+show(watcher), show(ours[i:]...), show(theirs[i:]...))
	}
}

// nextOfEtcd skips the answers to the requests for progress that settle has repeated.
func (s *sequence) nextOfEtcd() *pb.WatchResponse {
	for {
		if r := s.next(s.watches.theirs, patience); r == nil || r.Created || r.Canceled {
			return r
		}
	}
}

// next collects events until another response comes. It returns nil after the time-out.
func (s *sequence) next(w *stream, timeout time.Duration) *pb.WatchResponse {
	for end := time.After(timeout); ; {
		select {
		case <-end:
			return nil
		case r, open := <-w.responses:
			if !open {
				s.differ("a Watch stream has ended", s.watches.ours.err, s.watches.theirs.err)
			}
			if w == s.watches.ours {
				s.see(r)
			}
			if r.Created || r.Canceled || r.WatchId == -1 {
				return r
			}
			if w == s.watches.ours {
				s.checkShape(r)
			}
			if len(r.Events) > 0 {
				w.events[r.WatchId] = append(w.events[r.WatchId], r.Events...)
			}
		}
	}
}

// checkShape wants whole revisions unless fragments are allowed, and a true progress (K5).
func (s *sequence) checkShape(r *pb.WatchResponse) {
	watcher, complete := s.watches.watchers[r.WatchId], s.watches.ours.complete
	good := watcher != nil && r.Header.Revision >= complete[r.WatchId]
	if n := len(r.Events); n == 0 {
		good = good && watcher.ProgressNotify
		s.reached["watch: progress notification"]++
	} else {
		good = good && r.Events[0].Kv.ModRevision > complete[r.WatchId] && r.Events[n-1].Kv.ModRevision <= r.Header.Revision
		good = good && (!watcher.Fragment || n == 1 || proto.Size(r) < receiveBytesMax)
	}
	if r.Fragment {
		good = good && watcher.Fragment
		s.reached["watch: fragment"]++
	} else {
		complete[r.WatchId] = r.Header.Revision
	}
	if !good {
		s.differ(fmt.Sprint("a response to the watcher", show(watcher)), show(r), "never so")
	}
}
