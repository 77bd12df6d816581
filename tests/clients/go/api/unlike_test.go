package api

// Differences of docs/reference/etcd-differences.md that no other test shows.

import (
	"testing"

	v3 "go.etcd.io/etcd/client/v3"
	epb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	health "google.golang.org/grpc/health/grpc_health_v1"
)

func TestWatcherThatACompactionCanceledIsForgottenUnlikeEtcd(t *testing.T) {
	f := start(t)
	old := f.put("a", "1")
	must(f.c.Compact(f.ctx, f.put("a", "2"), v3.WithCompactPhysical()))
	s := f.watch(&create{Key: a, StartRevision: old, WatchId: 5})
	f.True(must(s.Recv()).Canceled)
	f.False(s.create(&create{Key: a, WatchId: 5}).Canceled)
}

func TestElectionGrantsNoLeaseToResignUnlikeEtcd(t *testing.T) {
	f := start(t)
	must(elections(f.c).Resign(f.ctx, &epb.ResignRequest{Leader: &epb.LeaderKey{Name: name, Key: a}}))
	f.Empty(must(f.c.Leases(f.ctx)).Leases)
}

func TestHealthFollowsTheQuorumUnlikeEtcd(t *testing.T) {
	f := start(t)
	serves := func() bool {
		answer := must(health.NewHealthClient(f.c.ActiveConnection()).Check(f.ctx, nil))
		return answer.Status == health.HealthCheckResponse_SERVING
	}
	f.until(serves)
	f.order("kill", 2)
	f.until(func() bool { return !serves() })
}
