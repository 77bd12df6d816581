package api

// The Lock and Election services.

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	v3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	epb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
)

var name = []byte("l")

func locks(c *v3.Client) lpb.LockClient         { return lpb.NewLockClient(c.ActiveConnection()) }
func elections(c *v3.Client) epb.ElectionClient { return epb.NewElectionClient(c.ActiveConnection()) }

func lock(ctx context.Context, c *v3.Client, lease v3.LeaseID) func() (*lpb.LockResponse, error) {
	return later(func() (*lpb.LockResponse, error) {
		return locks(c).Lock(ctx, &lpb.LockRequest{Name: name, Lease: int64(lease)})
	})
}

func (f *fixture) unlock(held *lpb.LockResponse) (revision int64) {
	return must(locks(f.c).Unlock(f.ctx, &lpb.UnlockRequest{Key: held.Key})).Header.Revision
}

func (f *fixture) campaign(node int, lease v3.LeaseID, value []byte) func() (*epb.CampaignResponse, error) {
	request := &epb.CampaignRequest{Name: name, Lease: int64(lease), Value: value}
	client := elections(f.node(node))
	return later(func() (*epb.CampaignResponse, error) { return client.Campaign(f.ctx, request) })
}

func TestUnlockPassesManyWaitersOfItsConnection(t *testing.T) {
	const waiters = 2500 // more than limits.streams_max
	f := start(t)
	c := f.node(0)
	held := must(lock(f.ctx, c, v3.NoLease)())
	next := lock(f.ctx, c, v3.NoLease)
	f.untilKeys("l/", 2)
	for range waiters {
		lock(f.ctx, c, v3.NoLease)
	}
	f.untilKeys("l/", 2+waiters)
	must(locks(c).Unlock(f.ctx, &lpb.UnlockRequest{Key: held.Key}))
	must(next())
}

func TestLockKeysAndErrors(t *testing.T) {
	f := start(t)
	lease := f.grant(30)
	held := must(lock(f.ctx, f.c, lease)())
	f.Equal(fmt.Sprintf("l/%x", lease), string(held.Key))
	f.Equal(f.get("l/")[0].CreateRevision, held.Header.Revision)
	f.Equal(held.Key, must(lock(f.ctx, f.node(1), lease)()).Key)
	f.Equal(f.unlock(held), f.unlock(held))

	held = must(lock(f.ctx, f.c, v3.NoLease)())
	lease = v3.LeaseID(f.get("l/")[0].Lease)
	f.Equal(fmt.Sprintf("l/%x", lease), string(held.Key))
	f.EqualValues(60, must(f.c.TimeToLive(f.ctx, lease)).GrantedTTL)

	f.fails(errorOf(lock(f.ctx, f.c, unknownLease)()), codes.Unknown, leaseNotFound)
	f.fails(errorOf(locks(f.c).Unlock(f.ctx, &lpb.UnlockRequest{})),
		codes.Unknown, "etcdserver: key is not provided")
	huge := make([]byte, 1<<20)
	f.ErrorContains(errorOf(locks(f.c).Lock(f.ctx, &lpb.LockRequest{Name: huge})), "too large")
	resign := &epb.ResignRequest{Leader: &epb.LeaderKey{Key: huge, Lease: int64(lease)}}
	f.ErrorContains(errorOf(elections(f.c).Resign(f.ctx, resign)), "too large")
}

func TestLockAndMutexExcludeEachOther(t *testing.T) {
	f := start(t)
	f.put("count", "")
	count := func() { f.put("count", string(f.get("count")[0].Value)+"x") }
	var running sync.WaitGroup
	for i := range 6 {
		session := f.session(i)
		running.Go(func() {
			for range 5 {
				held := must(lock(f.ctx, session.Client(), session.Lease())())
				count()
				f.unlock(held)
				mutex := concurrency.NewLocker(session, "l")
				mutex.Lock()
				count()
				mutex.Unlock()
			}
		})
	}
	running.Wait()
	f.Len(f.get("count")[0].Value, 60)
}

func TestLockGoesInOrderToWaitersThatAreLeft(t *testing.T) {
	f := start(t)
	held := must(lock(f.ctx, f.c, 0)())
	ctx, cancel := context.WithCancel(f.ctx)
	lock(ctx, f.node(1), 0)
	f.untilKeys("l/", 2)
	lease := f.grant(60)
	expired := lock(f.ctx, f.node(2), lease)
	var waiters []func() (*lpb.LockResponse, error)
	for i := range 3 {
		f.untilKeys("l/", 3+i)
		waiters = append(waiters, lock(f.ctx, f.node(i), 0))
	}
	f.untilKeys("l/", 6)
	cancel()
	f.untilKeys("l/", 5)
	must(f.c.Revoke(f.ctx, lease))
	for _, waiter := range waiters {
		released := f.unlock(held)
		held = must(waiter())
		f.Equal(released, held.Header.Revision)
	}
	f.fails(errorOf(expired()), codes.Unknown, "mutex: session is expired")
}

func TestElectionService(t *testing.T) {
	f := start(t)
	e, who, lease := elections(f.c), &epb.LeaderRequest{Name: name}, f.grant(60)
	seen := must(elections(f.node(2)).Observe(f.ctx, who))
	leads := func(value []byte) {
		kv := must(seen.Recv()).Kv
		f.Equal(value, kv.Value)
		f.EqualExportedValues(kv, must(e.Leader(f.ctx, who)).Kv)
	}
	const missing = `"leader" field must be provided`
	f.fails(errorOf(e.Leader(f.ctx, who)), codes.Unknown, "election: no leader")
	f.fails(errorOf(e.Proclaim(f.ctx, &epb.ProclaimRequest{})), codes.Unknown, missing)
	f.fails(errorOf(e.Resign(f.ctx, &epb.ResignRequest{})), codes.Unknown, missing)
	f.fails(errorOf(f.campaign(0, unknownLease, a)()), codes.Unknown, leaseNotFound)

	first := must(f.campaign(0, lease, a)()).Leader
	f.EqualExportedValues(&epb.LeaderKey{Name: name, Key: fmt.Appendf(nil, "l/%x", lease),
		Rev: f.get("l/")[0].CreateRevision, Lease: int64(lease)}, first)
	leads(a)
	second := f.campaign(1, v3.NoLease, c)
	f.untilKeys("l/", 2)
	must(e.Proclaim(f.ctx, &epb.ProclaimRequest{Leader: first, Value: b}))
	leads(b)
	f.EqualValues(lease, f.get(string(first.Key))[0].Lease)
	f.EqualExportedValues(first, must(f.campaign(2, lease, a)()).Leader)
	leads(a)
	must(e.Resign(f.ctx, &epb.ResignRequest{Leader: first}))
	leads(c)
	must(f.c.Revoke(f.ctx, v3.LeaseID(must(second()).Leader.Lease)))

	must(f.campaign(0, lease, b)()) // the same key in another term of office
	f.fails(errorOf(e.Proclaim(f.ctx, &epb.ProclaimRequest{Leader: first})),
		codes.Unknown, "election: not leader")
	must(e.Resign(f.ctx, &epb.ResignRequest{Leader: first}))
	leads(b)
}

func TestElectionIsNotWonWithoutALeaseUnlikeEtcd(t *testing.T) {
	f := start(t)
	first, lease := must(f.campaign(0, 0, a)()).Leader, f.grant(60)
	second := f.campaign(1, lease, b)
	f.untilKeys("l/", 2)
	must(f.c.Revoke(f.ctx, lease))
	f.delete(string(first.Key))
	f.fails(errorOf(second()), codes.Unknown, "mutex: session is expired")
}

func TestElectionObserverThatLagsSkipsOnlyWhatIsCompactedUnlikeEtcd(t *testing.T) {
	f := start(t)
	revisions := []int64{f.put("l/0", "")}
	observe := func() epb.Election_ObserveClient {
		seen := must(elections(f.c).Observe(f.ctx, &epb.LeaderRequest{Name: name}))
		must(seen.Recv())
		return seen
	}
	early, late := observe(), observe()
	for i := range 60 {
		f.delete("l/", v3.WithPrefix())
		revisions = append(revisions, f.put(fmt.Sprint("l/", i), strings.Repeat("x", 500<<10)))
	}
	for _, revision := range revisions[1:] {
		f.Equal(revision, must(early.Recv()).Kv.ModRevision)
	}
	must(f.c.Compact(f.ctx, revisions[60]))
	count := 1
	for must(late.Recv()).Kv.ModRevision != revisions[60] {
		count++
	}
	f.Less(count, 60, "the node has queued everything")
}
