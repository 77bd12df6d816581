package api

// The packages of the client that build on watches, leases and transactions.

import (
	"fmt"
	"strconv"
	"sync"
	"testing"

	v3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/ordering"
)

func TestMutexPassesOnWhenASessionEnds(t *testing.T) {
	f := start(t)
	heir := f.session(1)
	var first *concurrency.Mutex
	second := concurrency.NewMutex(heir, "l")
	f.withShortLease(2, func(ttl int64) error {
		mortal := must(concurrency.NewSession(f.c, concurrency.WithTTL(int(ttl))))
		defer mortal.Orphan()
		first = concurrency.NewMutex(mortal, "l")
		if err := first.Lock(f.ctx); err != nil {
			return err
		}
		if err := second.TryLock(f.ctx); err != concurrency.ErrLocked {
			return fmt.Errorf("TryLock of a held mutex: %v; Unlock: %v", err, second.Unlock(f.ctx))
		}
		return nil
	})
	f.NoError(second.Lock(f.ctx))
	f.False(must(f.c.Txn(f.ctx).If(first.IsOwner()).Commit()).Succeeded)
	f.True(must(f.c.Txn(f.ctx).If(second.IsOwner()).Commit()).Succeeded)
	f.NoError(heir.Close())
	f.Empty(f.get("l/"))
}

func TestSessionNoticesItsRevocation(t *testing.T) {
	f := start(t)
	var session *concurrency.Session
	f.withShortLease(3, func(ttl int64) error {
		session = must(concurrency.NewSession(f.node(1), concurrency.WithTTL(int(ttl))))
		return errorOf(f.c.Revoke(f.ctx, session.Lease()))
	})
	<-session.Done()
	f.NoError(f.ctx.Err())
}

func TestElectionOfTheClient(t *testing.T) {
	f := start(t)
	first := concurrency.NewElection(f.session(0), "e")
	second := concurrency.NewElection(f.session(1), "e")
	seen := concurrency.NewElection(f.session(2), "e").Observe(f.ctx)
	f.ErrorIs(errorOf(first.Leader(f.ctx)), concurrency.ErrElectionNoLeader)
	f.NoError(first.Campaign(f.ctx, "a"))
	f.Equal(a, (<-seen).Kvs[0].Value)
	won := later(func() (any, error) { return nil, second.Campaign(f.ctx, "c") })
	f.untilKeys("e/", 2)
	f.NoError(first.Proclaim(f.ctx, "b"))
	f.Equal(b, (<-seen).Kvs[0].Value)
	f.NoError(first.Resign(f.ctx))
	must(won())
	f.Equal(c, (<-seen).Kvs[0].Value)
}

func TestStmLosesNoTransfer(t *testing.T) {
	f := start(t)
	f.put("a", "60")
	f.put("b", "0")
	transfer := func(stm concurrency.STM) error {
		stm.Put("a", fmt.Sprint(must(strconv.Atoi(stm.Get("a")))-1))
		stm.Put("b", fmt.Sprint(must(strconv.Atoi(stm.Get("b")))+1))
		return nil
	}
	var running sync.WaitGroup
	for i, isolation := range []concurrency.Isolation{concurrency.SerializableSnapshot,
		concurrency.Serializable, concurrency.RepeatableReads} {
		client := f.node(i)
		running.Go(func() {
			for range 20 {
				must(concurrency.NewSTM(client, transfer, concurrency.WithIsolation(isolation)))
			}
		})
	}
	running.Wait()
	f.Equal("0", string(f.get("a")[0].Value))
	f.Equal("60", string(f.get("b")[0].Value))
}

func TestLeasingCachesAreNeverStale(t *testing.T) {
	f := start(t)
	var caches []v3.KV
	for i := range 3 {
		kv, end, err := leasing.NewKV(f.node(i), "owner/")
		f.NoError(err)
		defer end()
		caches = append(caches, kv)
	}
	for key, change := range map[string]v3.Op{
		"a": v3.OpPut("a", "2"),
		"b": v3.OpTxn(nil, []v3.Op{v3.OpPut("b", "2")}, nil),
		"c": v3.OpDelete("c", v3.WithPrefix()),
	} {
		f.put(key, "1")
		must(caches[0].Get(f.ctx, key))
		f.Len(f.get("owner/"+key), 1)
		must(caches[1].Do(f.ctx, change))
		for _, kv := range caches {
			f.Equal(fmt.Sprint(f.get(key)), fmt.Sprint(must(kv.Get(f.ctx, key)).Kvs))
		}
	}
}

func TestOrderingKeepsLocalReadsFromGoingBack(t *testing.T) {
	f := start(t)
	again := func(v3.Op, v3.OpResponse, int64) error { return nil }
	kv := ordering.NewKV(f.connect(f.endpoints...).KV, again)
	for range 50 {
		revision := f.put("a", "")
		must(kv.Get(f.ctx, "a"))
		f.Equal(revision, must(kv.Get(f.ctx, "a", v3.WithSerializable())).Kvs[0].ModRevision)
	}
}

func TestMirrorJoinsItsPagesAndUpdates(t *testing.T) {
	f := start(t)
	for i := range 25 {
		var puts []v3.Op
		for j := range 100 {
			puts = append(puts, v3.OpPut(fmt.Sprint("m/", 100*i+j), ""))
		}
		must(f.c.Txn(f.ctx).Then(puts...).Commit())
	}
	syncer := mirror.NewSyncer(f.node(1), "m/", 0)
	pages, failure := syncer.SyncBase(f.ctx)
	must(f.c.Txn(f.ctx).Then(v3.OpDelete("m/999"), v3.OpPut("m/0", "1")).Commit())
	count := 0
	for page := range pages {
		count += len(page.Kvs)
	}
	f.NoError(<-failure)
	f.Equal(2500, count)
	f.Equal("-m/999 m/0=1", describe((<-syncer.SyncUpdates(f.ctx)).Events))
}

func TestNamespaceHidesOtherKeys(t *testing.T) {
	f := start(t)
	lease := f.grant(60)
	first := f.put("outside", "", v3.WithLease(lease))
	kv := namespace.NewKV(f.c.KV, "n/")
	must(kv.Put(f.ctx, "a", "1", v3.WithLease(lease)))
	f.Len(f.get("n/a"), 1)
	f.Len(must(kv.Get(f.ctx, "", v3.WithFromKey())).Kvs, 1)
	seen := namespace.NewWatcher(f.c.Watcher, "n/").Watch(f.ctx, "", v3.WithPrefix(), v3.WithRev(first))
	f.Equal("a=1", describe((<-seen).Events))
	leases := namespace.NewLease(f.c.Lease, "n/")
	f.Equal([][]byte{a}, must(leases.TimeToLive(f.ctx, lease, v3.WithAttachedKeys())).Keys)
}
