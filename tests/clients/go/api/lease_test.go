package api

import (
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	v3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

const (
	unknownLease  = 404
	leaseNotFound = "etcdserver: requested lease not found"
)

func TestLeaseGrantAndRevoke(t *testing.T) {
	f := start(t)
	leases := pb.NewLeaseClient(f.c.ActiveConnection())
	revision := f.put("a", "1")
	for asked, granted := range map[int64]int64{-5: 2, 0: 2, 1: 2, 3: 3, 9e9: 9e9} {
		answer := must(f.c.Grant(f.ctx, asked))
		f.Positive(answer.ID)
		f.Equal(granted, answer.TTL)
		f.Equal(revision, answer.Revision)
	}
	f.fails(errorOf(leases.LeaseGrant(f.ctx, &pb.LeaseGrantRequest{TTL: 9e9 + 1})),
		codes.OutOfRange, "etcdserver: too large lease TTL")
	for _, id := range []int64{7, -7, 7} {
		grant, revoke := &pb.LeaseGrantRequest{ID: id, TTL: 60}, &pb.LeaseRevokeRequest{ID: id}
		f.Equal(id, must(leases.LeaseGrant(f.ctx, grant)).ID)
		f.fails(errorOf(leases.LeaseGrant(f.ctx, grant)),
			codes.FailedPrecondition, "etcdserver: lease already exists")
		f.Contains(must(f.c.Leases(f.ctx)).Leases, v3.LeaseStatus{ID: v3.LeaseID(id)})
		f.Equal(revision, must(leases.LeaseRevoke(f.ctx, revoke)).Header.Revision)
		f.NotContains(must(f.c.Leases(f.ctx)).Leases, v3.LeaseStatus{ID: v3.LeaseID(id)})
		f.fails(errorOf(leases.LeaseRevoke(f.ctx, revoke)), codes.NotFound, leaseNotFound)
	}
}

func TestLeaseUnknown(t *testing.T) {
	f := start(t)
	f.EqualValues(-1, must(f.c.TimeToLive(f.ctx, unknownLease)).TTL)
	f.ErrorIs(errorOf(f.c.KeepAliveOnce(f.ctx, unknownLease)), rpctypes.ErrLeaseNotFound)
	txn := f.c.Txn(f.ctx).Then(v3.OpPut("a", ""), v3.OpPut("b", "", v3.WithLease(unknownLease)))
	f.ErrorIs(errorOf(txn.Commit()), rpctypes.ErrLeaseNotFound)
	f.Empty(f.get(""))
}

func TestLeaseKeepAlivesAreAnsweredInOrder(t *testing.T) {
	f := start(t)
	long, short := int64(f.grant(60)), int64(f.grant(30))
	s := must(pb.NewLeaseClient(f.c.ActiveConnection()).LeaseKeepAlive(f.ctx))
	renewals := [][2]int64{{long, 60}, {unknownLease, 0}, {short, 30}, {0, 0}, {long, 60}}
	for _, r := range renewals {
		check(s.Send(&pb.LeaseKeepAliveRequest{ID: r[0]}))
	}
	check(s.CloseSend())
	for _, r := range renewals {
		answer := must(s.Recv())
		f.Equal(r, [2]int64{answer.ID, answer.TTL})
		f.Positive(answer.Header.Revision)
	}
	f.Equal(io.EOF, errorOf(s.Recv()))
}

func TestLeaseOwnsTheKeysThatWereLastPutWithIt(t *testing.T) {
	f := start(t)
	granted := time.Now()
	lease := f.grant(60)
	for _, key := range []string{"c", "a", "freed", "moved", "deleted", "b"} {
		f.put(key, "", v3.WithLease(lease))
	}
	f.put("a", "kept", v3.WithIgnoreLease())
	f.put("freed", "")
	f.put("moved", "", v3.WithLease(f.grant(60)))
	f.delete("deleted")
	f.True(must(f.c.Txn(f.ctx).If(v3.Compare(v3.LeaseValue("a"), "=", lease)).Commit()).Succeeded)
	f.Empty(must(f.c.TimeToLive(f.ctx, lease)).Keys)
	answer := must(f.c.TimeToLive(f.ctx, lease, v3.WithAttachedKeys()))
	f.ElementsMatch([][]byte{a, b, c}, answer.Keys)
	f.EqualValues(60, answer.GrantedTTL)
	f.LessOrEqual(answer.TTL, answer.GrantedTTL)
	f.GreaterOrEqual(float64(answer.TTL), 59-time.Since(granted).Seconds())

	s := f.watch(&create{RangeEnd: zero})
	revision := must(f.c.Revoke(f.ctx, lease)).Header.Revision
	for _, e := range s.expect("-a -b -c") {
		f.Equal(revision, e.Kv.ModRevision)
	}
}

func TestLeaseExpiresItsTtlAfterTheLastRenewal(t *testing.T) {
	f := start(t)
	var lease v3.LeaseID
	var revision int64
	var earliest time.Time
	f.withShortLease(3, func(ttl int64) error {
		lease = f.grant(ttl)
		for _, key := range []string{"b", "a"} {
			answer, err := f.c.Put(f.ctx, key, "", v3.WithLease(lease))
			if err != nil {
				return err
			}
			revision = answer.Header.Revision
		}
		f.until(func() bool { return must(f.c.TimeToLive(f.ctx, lease)).TTL < ttl-1 })
		earliest = time.Now().Add(time.Duration(ttl) * time.Second)
		return errorOf(f.node(1).KeepAliveOnce(f.ctx, lease))
	})
	s := f.watch(&create{RangeEnd: zero, StartRevision: revision + 1})
	f.Equal(revision+1, s.expect("-a -b")[1].Kv.ModRevision)
	f.False(time.Now().Before(earliest))
	f.EqualValues(-1, must(f.c.TimeToLive(f.ctx, lease)).TTL)
}
