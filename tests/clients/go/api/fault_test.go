package api

import (
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	v3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	epb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// survive gives these orders under a load of writes. Watchers that begin at each node see each
// revision once (K5), sessions live on, and a lease that nobody renews expires (K6).
func survive(t *testing.T, orders ...string) {
	const ttl = 8 // of the orphan; the sessions have one that outlasts the slowest recovery
	f := start(t)
	first := f.put("load", "")
	var clients []*v3.Client
	var watches []v3.WatchChan
	var sessions []v3.LeaseID
	for i, endpoint := range f.endpoints {
		client := f.node(i)
		clients = append(clients, client)
		watches = append(watches, client.Watch(f.ctx, "", v3.WithPrefix(), v3.WithRev(first)))
		session := must(concurrency.NewSession(client, concurrency.WithTTL(600)))
		sessions = append(sessions, session.Lease())
		f.put("kept/"+endpoint, "", v3.WithLease(session.Lease()))
	}
	granted := time.Now()
	f.put("orphan", "", v3.WithLease(f.grant(ttl)))
	var writes atomic.Int64
	go func() {
		for ; f.ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if errorOf(f.c.Put(f.ctx, "load", "")) == nil {
				writes.Add(1)
			}
		}
	}()
	for _, order := range orders {
		f.order(order)
		for _, client := range append(clients, f.c) {
			client.SetEndpoints(f.endpoints...)
		}
		before := writes.Load()
		f.until(func() bool { return writes.Load() > before+20 })
	}
	f.untilKeys("orphan", 0)
	f.GreaterOrEqual(time.Since(granted), ttl*time.Second)
	f.Len(f.get("kept/"), len(clients))
	for i, client := range clients {
		must(client.KeepAliveOnce(f.ctx, sessions[i]))
	}
	last := f.put("load", "")
	for _, watch := range watches {
		for next := first; next <= last; {
			answer := <-watch
			f.NotEmpty(answer.Events, answer.Err())
			for _, e := range answer.Events {
				f.Equal(next, e.Kv.ModRevision)
				next++
			}
		}
	}
}

func TestFaultKillsAndRestarts(t *testing.T) {
	survive(t, "kill", "revive", "kill", "revive", "roll")
}

func TestFaultOtherMembersAndEngines(t *testing.T) {
	survive(t, "replace", "engine paxos", "replace", "engine multipaxos", "replace", "engine raft")
}

func TestFaultLostQuorumEndsOnlyCallsThatRequireALeader(t *testing.T) {
	f := start(t)
	held := must(lock(f.ctx, f.c, 0)())
	waiter := lock(f.ctx, f.c, 0)
	seen := must(elections(f.c).Observe(f.ctx, &epb.LeaderRequest{Name: name}))
	f.Equal(held.Key, must(seen.Recv()).Kv.Key)
	f.untilKeys("l/", 2)
	patient := f.watch(&create{Key: a})
	strict := v3.WithRequireLeader(f.ctx)
	watch := f.c.Watch(strict, "a")

	f.order("kill", 2)
	answer := <-watch
	f.ErrorIs(answer.Err(), rpctypes.ErrNoLeader)
	answer = <-f.node(0).Watch(strict, "a")
	f.ErrorIs(answer.Err(), rpctypes.ErrNoLeader)

	f.order("revive")
	f.put("a", "1")
	patient.expect("a=1")
	f.unlock(held)
	f.Equal(must(waiter()).Key, must(seen.Recv()).Kv.Key)
}

func TestFaultWaiterKeepsItsPlaceAtAnotherNode(t *testing.T) {
	f := start(t)
	held, lease := must(lock(f.ctx, f.c, 0)()), f.grant(60)
	lost := lock(f.ctx, f.node(2), lease)
	f.untilKeys("l/", 2)
	behind := lock(f.ctx, f.c, 0)
	f.untilKeys("l/", 3)
	f.order("kill")
	f.Equal(codes.Unavailable, status.Code(errorOf(lost())))
	f.unlock(held)
	must(lock(f.ctx, f.c, lease)())

	f.order("revive")
	f.order("roll") // a waiter does not hold up a graceful stop
	f.Equal(codes.Unavailable, status.Code(errorOf(behind())))
}
