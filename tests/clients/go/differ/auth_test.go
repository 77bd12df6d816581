package differ

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	election "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lock "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A guarded sequence changes users and roles at random, and makes calls as each of them. A token
// comes from one node and goes to any.
type guarded struct {
	*sequence
	tokens    map[string][2]string // of Synod and etcd
	passwords map[string]string
	ends      map[string][]byte // by role and key
}

func TestUsersAndRoles(t *testing.T) {
	seed := must(strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64))
	t.Logf("SEED=%d ENGINE=%s pytest tests/clients/test_differ.py -k Users", seed, os.Getenv("ENGINE"))
	g := &guarded{
		sequence:  &sequence{Rand: rand.New(rand.NewPCG(seed, 5)), t: t, reached: map[string]int{}},
		tokens:    map[string][2]string{"forger": {"a.1", "a.1"}},
		passwords: map[string]string{},
		ends:      map[string][]byte{},
	}
	g.cluster, g.nodes = startSynod(t)
	_, etcd := startEtcd(t, 1)
	g.etcd = etcd[0]

	enable := &pb.AuthEnableRequest{}
	g.as("", "Auth/AuthEnable", enable)
	g.addUser("root")
	g.as("", "Auth/AuthEnable", enable)
	g.as("", "Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: "root"})
	g.as("", "Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	for range 2 {
		g.login("root", g.passwords["root"])
		g.as("", "Auth/AuthEnable", enable)
		g.login("root", g.passwords["root"])
		g.as("root", "Auth/AuthEnable", enable)
		g.as("root", "Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: "root"})
		g.as("root", "Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: "root"})
		g.as("root", "Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "root"})
		g.login("root", "wrong")
		for range 3 {
			g.addUser(g.user())
		}
		for range 1200 {
			g.step()
		}
		g.as(g.user(), "Auth/AuthDisable", &pb.AuthDisableRequest{})
		g.as("root", "Auth/AuthDisable", &pb.AuthDisableRequest{})
		g.as("root", "Auth/AuthDisable", &pb.AuthDisableRequest{})
		for range 100 {
			g.step()
		}
	}

	if seed != 1 {
		return // another sequence is too short to be sure of every refusal
	}
	reached := strings.Join(slices.Sorted(maps.Keys(g.reached)), "\n")
	for _, err := range []error{rpctypes.ErrGRPCRootUserNotExist, rpctypes.ErrGRPCRootRoleNotExist,
		rpctypes.ErrGRPCUserAlreadyExist, rpctypes.ErrGRPCUserEmpty, rpctypes.ErrGRPCUserNotFound,
		rpctypes.ErrGRPCRoleAlreadyExist, rpctypes.ErrGRPCRoleNotFound, rpctypes.ErrGRPCRoleEmpty,
		rpctypes.ErrGRPCAuthFailed, rpctypes.ErrGRPCPermissionNotGiven, rpctypes.ErrGRPCRoleNotGranted,
		rpctypes.ErrGRPCPermissionNotGranted, rpctypes.ErrGRPCAuthNotEnabled, rpctypes.ErrGRPCInvalidAuthToken,
		rpctypes.ErrGRPCInvalidAuthMgmt} {
		assert.Contains(t, reached, answer{err: err}.outcome())
	}
	for _, method := range []string{"KV/Range", "KV/RangeStream", "KV/Put", "KV/DeleteRange", "KV/Txn",
		"Lease/LeaseRevoke", "Lease/LeaseKeepAlive", "Lease/LeaseTimeToLive", "Auth/UserGet", "Auth/RoleGet"} {
		assert.Contains(t, reached, "user "+method+" OK")
		assert.Contains(t, reached, "user "+method+" PermissionDenied")
	}
}

// as compares one call of a user, or of nobody, and gives both answers.
func (g *guarded) as(user, method string, request proto.Message) (answers [2]answer) {
	node := g.IntN(len(g.nodes))
	if method == "Watch/Watch" { // judged by what the node knows
		call(g.t.Context(), g.nodes[node], "Auth/AuthStatus", &pb.AuthStatusRequest{})
	}
	var plain [2]answer
	for side := range 2 {
		ctx, conn := g.t.Context(), g.nodes[node]
		if side == 1 {
			conn = g.etcd
		}
		if token := g.tokens[user][side]; token != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "token", token)
		}
		if method == "Watch/Watch" {
			answers[side] = first(ctx, conn, method, request)
		} else {
			answers[side] = call(ctx, conn, method, request)
		}
		plain[side].err = answers[side].err
		for _, m := range answers[side].messages {
			plain[side].messages = append(plain[side].messages, common(proto.Clone(m)))
		}
	}
	who := "user"
	if user == "root" || user == "forger" || g.tokens[user][0] == "" {
		who = "other"
	}
	g.reached[fmt.Sprint(who, " ", method, " ", plain[1].outcome())]++
	if !plain[0].equal(plain[1]) && !differsOnPurpose(method, request, plain[0], plain[1]) {
		g.t.Fatalf("%s as %q at node %d%s\nSynod: %v\netcd: %v", method, user, node, show(request), plain[0], plain[1])
	}
	return answers
}

// differsOnPurpose has the differences of docs/reference/etcd-differences.md.
func differsOnPurpose(method string, request proto.Message, ours, theirs answer) bool {
	noLogin := func(a answer) bool {
		return a.equal(answer{err: rpctypes.ErrGRPCUserEmpty}) || a.equal(answer{err: rpctypes.ErrGRPCInvalidAuthToken})
	}
	switch r := request.(type) {
	case *pb.StatusRequest, *pb.AuthStatusRequest:
		return ours.err == nil && noLogin(theirs)
	case *pb.TxnRequest:
		return noLogin(ours) && theirs.err == nil && !hasKey(r)
	}
	return strings.HasPrefix(method, "v3") && status.Code(theirs.err) == codes.Unknown &&
		status.Convert(ours.err).Message() == status.Convert(theirs.err).Message()
}

func hasKey(txn *pb.TxnRequest) (has bool) {
	walk(txn.ProtoReflect(), func(m protoreflect.Message) { has = has || m.Descriptor().Fields().ByName("key") != nil })
	return has
}

// common drops what depends on the server, its clock or its chance.
func common(response proto.Message) proto.Message {
	anonymize(response)
	switch r := response.(type) {
	case *pb.AuthenticateResponse:
		r.Token = ""
	case *pb.LeaseTimeToLiveResponse:
		r.TTL = min(r.TTL, 1)
		slices.SortFunc(r.Keys, bytes.Compare)
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(r.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	case *pb.StatusResponse, *pb.MemberListResponse, *pb.HashResponse, *pb.HashKVResponse:
		return &pb.ResponseHeader{}
	}
	return response
}

func (g *guarded) login(user, password string) {
	a := g.as("", "Auth/Authenticate", &pb.AuthenticateRequest{Name: user, Password: password})
	if a[0].err == nil && a[1].err == nil {
		g.tokens[user] = [2]string{a[0].messages[0].(*pb.AuthenticateResponse).Token, a[1].messages[0].(*pb.AuthenticateResponse).Token}
	}
}

func (g *guarded) addUser(name string) {
	password := fmt.Sprint(g.Uint32())
	if g.as("root", "Auth/UserAdd", &pb.AuthUserAddRequest{Name: name, Password: password})[1].err == nil {
		g.passwords[name] = password
		g.login(name, password)
	}
}

func (g *guarded) user() string { return pick(g.sequence, "ada", "bob", "eve") }
func (g *guarded) role() string { return pick(g.sequence, "r1", "r2", "r3") }
func (g *guarded) key() []byte  { return []byte(pick(g.sequence, "a", "b", "b\x00", "b/1", "c", "d")) }
func (g *guarded) lease() int64 { return pick[int64](g.sequence, 1, 2, 3) }

// span is never empty: etcd's verdict on such a range depends on the shape of its interval tree.
func (g *guarded) span() (key, end []byte) {
	key, end = g.key(), g.key()
	if bytes.Compare(key, end) >= 0 {
		end = nil
	}
	return key, pick(g.sequence, nil, fromKey, end, end)
}

func (g *guarded) keyRequest(depth int) proto.Message {
	key, end := g.span()
	switch g.IntN(4 - depth/2) {
	case 0:
		return &pb.RangeRequest{Key: key, RangeEnd: end, CountOnly: g.oneIn(4)}
	case 1:
		return &pb.PutRequest{Key: key, PrevKv: g.oneIn(3), Lease: maybe(g.sequence, 2, g.lease())}
	case 2:
		return &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: g.oneIn(3)}
	}
	one := func() *pb.RequestOp { return op(g.keyRequest(depth + 1)) }
	return &pb.TxnRequest{Success: several(g.sequence, 1, one), Failure: several(g.sequence, 1, one),
		Compare: several(g.sequence, 1, func() *pb.Compare { return &pb.Compare{Key: key, RangeEnd: end} })}
}

func (g *guarded) step() {
	user := pick(g.sequence, g.user(), g.user(), g.user(), g.user(), g.user(), "root", pick(g.sequence, "", "forger"))
	key, end := g.span()
	switch n := g.IntN(100); {
	case n < 45:
		r := g.keyRequest(0)
		g.as(user, "KV/"+strings.TrimSuffix(string(proto.MessageName(r).Name()), "Request"), r)
	case n < 48:
		g.as(user, "KV/RangeStream", &pb.RangeRequest{Key: key})
	case n < 53:
		create := &pb.WatchCreateRequest{Key: key, RangeEnd: end}
		g.as(user, "Watch/Watch", &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	case n < 75:
		g.anyOf(user, map[string]proto.Message{
			"Lease/LeaseGrant":      &pb.LeaseGrantRequest{ID: g.lease(), TTL: 9000},
			"Lease/LeaseRevoke":     &pb.LeaseRevokeRequest{ID: g.lease()},
			"Lease/LeaseKeepAlive":  &pb.LeaseKeepAliveRequest{ID: g.lease()},
			"Lease/LeaseTimeToLive": &pb.LeaseTimeToLiveRequest{ID: g.lease(), Keys: !g.oneIn(3)},
			"Lease/LeaseLeases":     &pb.LeaseLeasesRequest{},
		})
	case n < 80:
		leader := &election.LeaderKey{Name: key, Key: key, Rev: 1, Lease: 1}
		g.anyOf(user, map[string]proto.Message{
			"KV/Compact":                     &pb.CompactionRequest{Revision: 1 << 40},
			"Maintenance/Status":             &pb.StatusRequest{},
			"Maintenance/Alarm":              &pb.AlarmRequest{Action: pick(g.sequence, pb.AlarmRequest_GET, pb.AlarmRequest_DEACTIVATE)},
			"Maintenance/Hash":               &pb.HashRequest{},
			"Maintenance/HashKV":             &pb.HashKVRequest{},
			"Cluster/MemberList":             &pb.MemberListRequest{},
			"Cluster/MemberPromote":          &pb.MemberPromoteRequest{ID: 99},
			"v3lockpb.Lock/Lock":             &lock.LockRequest{Name: key, Lease: 99},
			"v3lockpb.Lock/Unlock":           &lock.UnlockRequest{Key: key},
			"v3electionpb.Election/Leader":   &election.LeaderRequest{Name: key},
			"v3electionpb.Election/Proclaim": &election.ProclaimRequest{Leader: leader},
			"v3electionpb.Election/Resign":   &election.ResignRequest{Leader: leader},
		})
	case n < 85:
		g.anyOf(user, map[string]proto.Message{
			"Auth/AuthStatus": &pb.AuthStatusRequest{},
			"Auth/UserList":   &pb.AuthUserListRequest{},
			"Auth/RoleList":   &pb.AuthRoleListRequest{},
			"Auth/UserGet":    &pb.AuthUserGetRequest{Name: g.user()},
			"Auth/RoleGet":    &pb.AuthRoleGetRequest{Role: g.role()},
		})
	case n < 99:
		g.changeRoles(pick(g.sequence, "root", "root", user))
	default:
		g.changeUser(g.user())
	}
}

func (g *guarded) anyOf(user string, requests map[string]proto.Message) {
	method := pick(g.sequence, slices.Sorted(maps.Keys(requests))...)
	g.as(user, method, requests[method])
}

func (g *guarded) changeRoles(user string) {
	// The ranges of a role begin at different keys, because etcd mixes up those that do not.
	role := g.role()
	key, end := g.span()
	if known, ok := g.ends[role+string(key)]; ok {
		end = known
	}
	g.ends[role+string(key)] = end
	permission := &authpb.Permission{Key: key, RangeEnd: pick(g.sequence, end, end, end, key), PermType: authpb.Permission_Type(g.IntN(3))}
	grant := &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: pick(g.sequence, permission, permission, permission, nil)}
	requests := map[string]proto.Message{
		"Auth/RoleAdd":              &pb.AuthRoleAddRequest{Name: pick(g.sequence, g.role(), g.role(), "")},
		"Auth/RoleGrantPermission":  grant,
		"Auth/RoleRevokePermission": &pb.AuthRoleRevokePermissionRequest{Role: role, Key: key, RangeEnd: end},
		"Auth/UserGrantRole":        &pb.AuthUserGrantRoleRequest{User: g.user(), Role: g.role()},
	}
	if g.oneIn(3) {
		requests["Auth/UserRevokeRole"] = &pb.AuthUserRevokeRoleRequest{Name: g.user(), Role: g.role()}
	}
	if g.oneIn(12) {
		requests["Auth/RoleDelete"] = &pb.AuthRoleDeleteRequest{Role: g.role()}
	}
	g.anyOf(user, requests)
}

// Hashing makes these slow.
func (g *guarded) changeUser(name string) {
	switch password := fmt.Sprint(g.Uint32()); g.IntN(6) {
	case 0:
		g.as("root", "Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: name})
	case 1:
		if g.as("root", "Auth/UserChangePassword", &pb.AuthUserChangePasswordRequest{Name: name, Password: password})[1].err == nil {
			g.passwords[name] = password
		}
	case 2:
		g.addUser(pick(g.sequence, name, name, ""))
	default:
		g.addUser(name)
		g.login(name, g.passwords[name])
	}
}
