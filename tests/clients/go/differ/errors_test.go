package differ

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	election "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lock "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Some errors need a broken disk or a flood. So this reads them in the source.
func TestErrorTextsAndCodesAreInEtcdsTable(t *testing.T) {
	pair := regexp.MustCompile(`GRPC_([A-Z_]+),\s*"(etcdserver: [^"]*)"`)
	count := 0
	for _, file := range append(must(filepath.Glob("kv/api/*.c")), must(filepath.Glob("kv/api/*/*.c"))...) {
		for _, found := range pair.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
			var code codes.Code
			must(0, code.UnmarshalJSON(fmt.Appendf(nil, "%q", found[1])))
			ours := status.Error(code, found[2])
			theirs, known := rpctypes.Error(ours).(rpctypes.EtcdError)
			// The client's table lacks these three.
			unlisted := slices.ContainsFunc([]error{rpctypes.ErrGRPCInvalidClientAPIVersion, rpctypes.ErrGRPCCanceled,
				rpctypes.ErrGRPCPermissionNotGiven},
				func(err error) bool { return err.Error() == ours.Error() })
			assert.True(t, unlisted || known && theirs.Code() == code, "%s: %v", file, ours)
			count++
		}
	}
	assert.Greater(t, count, 30)
}

// A pair has three members of each server. At the start the leader is the last.
type pair struct {
	t     *testing.T
	ctx   context.Context
	conns [2][]*grpc.ClientConn // Synod, etcd
	ids   [2][]uint64           // of the members, then of those that were added
	kill  func()                // the last that runs
}

func startPair(t *testing.T) *pair {
	p := &pair{t: t, ctx: t.Context()}
	nodes, conns := startSynod(t)
	if os.Getenv("ENGINE") == "paxos" {
		must(nodes.Do("engine", "multipaxos")) // etcd has no cluster without a leader
	}
	members, etcd := startEtcd(t, 3)
	p.conns = [2][]*grpc.ClientConn{conns, etcd}
	for side, conns := range p.conns {
		for _, conn := range conns {
			p.ids[side] = append(p.ids[side], statusOf(p.ctx, conn).Header.MemberId)
		}
	}
	p.leadAt(2)
	p.kill = func() {
		last := len(members) - 1
		must(nodes.Do("kill_node", p.ids[0][last]))
		members[last].Kill()
		members = members[:last]
	}
	return p
}

// leadAt makes this member the leader.
func (p *pair) leadAt(member int) {
	for side, conns := range p.conns {
		until(p.t, "the lead has moved", func() bool {
			for _, conn := range conns {
				call(p.ctx, conn, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: p.ids[side][member]})
			}
			return statusOf(p.ctx, conns[member]).Leader == p.ids[side][member]
		})
	}
}

// both makes a call at a member of each server. It wants one outcome of both, or first Synod's and
// then etcd's. The request names members by their positions in `ids`. A server may first say
// "unhealthy", because etcd wants five seconds of calm.
func (p *pair) both(member int, method string, request proto.Message, outcomes ...error) {
	p.t.Helper()
	for side, conns := range p.conns {
		wanted := outcomes[side%len(outcomes)]
		r := proto.Clone(request)
		m := r.ProtoReflect()
		for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
			if f := fields.Get(i); f.Kind() == protoreflect.Uint64Kind && m.Get(f).Uint() < uint64(len(p.ids[side])) {
				m.Set(f, protoreflect.ValueOfUint64(p.ids[side][m.Get(f).Uint()]))
			}
		}
		var a answer
		until(p.t, "the cluster is healthy", func() bool {
			a = call(p.ctx, conns[member], method, r)
			return wanted == rpctypes.ErrGRPCUnhealthy || !a.equal(answer{err: rpctypes.ErrGRPCUnhealthy})
		})
		assert.Equal(p.t, answer{err: wanted}.outcome(), a.outcome(), "%s: %s%s", []string{"Synod", "etcd"}[side], method, show(request))
		for _, m := range a.messages {
			if added, ok := m.(*pb.MemberAddResponse); ok {
				p.ids[side] = append(p.ids[side], added.Member.ID)
			}
		}
	}
}

func (p *pair) untilStatus(what string, condition func(s *pb.StatusResponse, side int) bool) {
	for side, conns := range p.conns {
		until(p.t, what, func() bool { return condition(statusOf(p.ctx, conns[0]), side) })
	}
}

func statusOf(ctx context.Context, conn *grpc.ClientConn) *pb.StatusResponse {
	return must(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))
}

func urls(port int) []string { return []string{fmt.Sprint("http://127.0.0.1:", port)} }

func unknown(text string) error { return status.Error(codes.Unknown, text) }

func TestErrorsOfMembersAreEtcds(t *testing.T) {
	const follower, leader, learner, stranger = 0, 2, 3, 99
	p := startPair(t)
	for _, bad := range [][]string{nil, {""}, {"127.0.0.1:1"}, {"http://127.0.0.1"}, {"ftp://127.0.0.1:1"}, {"http://127.0.0.1:1/a"}} {
		p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: bad}, rpctypes.ErrGRPCMemberBadURLs)
	}
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(1), IsLearner: true}, nil)
	time.Sleep(time.Second) // etcd makes an id of the URL and the second, and finds a double id first
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(1)}, rpctypes.ErrGRPCPeerURLExist)
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(1), IsLearner: true}, rpctypes.ErrGRPCPeerURLExist)
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(2), IsLearner: true}, rpctypes.ErrGRPCTooManyLearners)
	p.both(follower, "Cluster/MemberUpdate", &pb.MemberUpdateRequest{ID: follower, PeerURLs: urls(1)}, rpctypes.ErrGRPCPeerURLExist)
	p.both(follower, "Cluster/MemberUpdate", &pb.MemberUpdateRequest{ID: stranger, PeerURLs: urls(2)}, rpctypes.ErrGRPCMemberNotFound)
	p.both(follower, "Cluster/MemberRemove", &pb.MemberRemoveRequest{ID: stranger}, rpctypes.ErrGRPCMemberNotFound)
	for _, at := range []int{follower, leader} {
		p.both(at, "Cluster/MemberPromote", &pb.MemberPromoteRequest{ID: stranger}, rpctypes.ErrGRPCMemberNotFound)
		p.both(at, "Cluster/MemberPromote", &pb.MemberPromoteRequest{ID: follower}, rpctypes.ErrGRPCMemberNotLearner)
		p.both(at, "Cluster/MemberPromote", &pb.MemberPromoteRequest{ID: learner}, rpctypes.ErrGRPCLearnerNotReady)
	}
	p.leadAt(leader)
	p.both(follower, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: follower}, rpctypes.ErrGRPCNotLeader)
	p.both(leader, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: stranger}, rpctypes.ErrGRPCBadLeaderTransferee)
	p.both(leader, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: learner}, rpctypes.ErrGRPCBadLeaderTransferee)
	p.both(leader, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: leader}, nil)
	p.both(follower, "Cluster/MemberRemove", &pb.MemberRemoveRequest{ID: learner}, nil)
	p.both(follower, "Cluster/MemberRemove", &pb.MemberRemoveRequest{ID: learner}, rpctypes.ErrGRPCMemberNotFound)
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(3)}, nil)
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(4)}, nil)
	p.both(follower, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(5)}, rpctypes.ErrGRPCMemberNotEnoughStarted,
		unknown("etcdserver: re-configuration failed due to not enough started members")) // against its own table
}

func TestErrorsOfOutagesAreEtcds(t *testing.T) {
	p := startPair(t)
	p.kill()
	p.untilStatus("a new leader is elected", func(s *pb.StatusResponse, side int) bool { return s.Leader != 0 && s.Leader != p.ids[side][2] })
	p.both(0, "Cluster/MemberAdd", &pb.MemberAddRequest{PeerURLs: urls(1)}, rpctypes.ErrGRPCUnhealthy)
	p.both(0, "Cluster/MemberRemove", &pb.MemberRemoveRequest{ID: 1}, rpctypes.ErrGRPCUnhealthy)

	p.kill()
	get := &pb.RangeRequest{Key: []byte("a")}
	p.untilStatus("the leader is missed", func(s *pb.StatusResponse, _ int) bool { return s.Leader == 0 })
	p.both(0, "KV/Range", &pb.RangeRequest{Key: get.Key, Serializable: true}, nil)
	p.both(0, "KV/Range", get, rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCTimeout)
	p.ctx = metadata.AppendToOutgoingContext(p.ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	p.both(0, "KV/Range", get, rpctypes.ErrGRPCNoLeader)
	p.both(0, "Watch/Watch", progressRequest, rpctypes.ErrGRPCNoLeader)
}

func TestErrorsOfLocksAndBadRequestsAreEtcds(t *testing.T) {
	p := startPair(t)
	name, tooLarge := []byte("a"), unknown("etcdserver: request is too large")
	noLease, noKey := unknown("etcdserver: requested lease not found"), unknown("etcdserver: key is not provided")
	noLeader, nobody := unknown(`"leader" field must be provided`), &election.LeaderKey{Name: name, Key: name, Rev: 1, Lease: 1}
	p.both(0, "v3lockpb.Lock/Lock", &lock.LockRequest{Name: name, Lease: 1}, noLease)
	p.both(0, "v3lockpb.Lock/Lock", &lock.LockRequest{Name: make([]byte, requestBytesMax)}, tooLarge)
	p.both(0, "v3lockpb.Lock/Unlock", &lock.UnlockRequest{}, noKey)
	p.both(0, "v3electionpb.Election/Campaign", &election.CampaignRequest{Name: name, Lease: 1}, noLease)
	p.both(0, "v3electionpb.Election/Campaign", &election.CampaignRequest{Name: name, Value: make([]byte, requestBytesMax)}, tooLarge)
	p.both(0, "v3electionpb.Election/Leader", &election.LeaderRequest{Name: name}, unknown("election: no leader"))
	p.both(0, "v3electionpb.Election/Proclaim", &election.ProclaimRequest{}, noLeader)
	p.both(0, "v3electionpb.Election/Proclaim", &election.ProclaimRequest{Leader: nobody}, unknown("election: not leader"))
	p.both(0, "v3electionpb.Election/Resign", &election.ResignRequest{}, noLeader)
	p.both(0, "v3electionpb.Election/Resign", &election.ResignRequest{Leader: nobody}, nil)

	// etcd counts its own header in.
	p.both(0, "KV/DeleteRange", &pb.DeleteRangeRequest{Key: make([]byte, requestBytesMax-4)}, nil, rpctypes.ErrGRPCRequestTooLarge)
	p.both(0, "KV/DeleteRange", &pb.DeleteRangeRequest{Key: make([]byte, requestBytesMax-3)}, rpctypes.ErrGRPCRequestTooLarge)

	raw := func(bytes string) proto.Message {
		request := &emptypb.Empty{}
		request.ProtoReflect().SetUnknown([]byte(bytes))
		return request
	}
	malformed := status.Error(codes.Internal, "grpc: error while decoding the request message")
	p.both(0, "Lease/LeaseRevoke", raw("\x0a\x00"), malformed, rpctypes.ErrGRPCLeaseNotFound) // an id of bytes
	for _, method := range []string{"KV/Put", "KV/Txn", "KV/RangeStream", "Lease/LeaseKeepAlive", "Watch/Watch"} {
		for _, garbage := range []string{"\x0a\x05a", "\x08", "\x00\x00", "\x0f"} {
			for side, conns := range p.conns { // etcd's text is that of its protobuf library
				assert.Equal(t, codes.Internal, status.Code(call(p.ctx, conns[0], method, raw(garbage)).err), "%d %s %q", side, method, garbage)
			}
		}
	}
}
