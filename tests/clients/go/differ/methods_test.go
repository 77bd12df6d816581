package differ

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	_ "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

const downgrade = "etcdserverpb.Maintenance/Downgrade" // the one method that Synod refuses

// etcdMethods gives the methods that a running etcd has registered, by names like "a.Service/Method".
func etcdMethods(t *testing.T, etcd *grpc.ClientConn) map[string]protoreflect.MethodDescriptor {
	page := must(http.Get("http://" + strings.TrimPrefix(etcd.Target(), "passthrough:") + "/metrics"))
	defer page.Body.Close()
	services := []string{"v3lockpb.Lock", "v3electionpb.Election"} // the metrics list these only once used
	for _, found := range regexp.MustCompile(`grpc_service="(.*?)"`).FindAllSubmatch(must(io.ReadAll(page.Body)), -1) {
		services = append(services, string(found[1]))
	}
	methods := map[string]protoreflect.MethodDescriptor{}
	for _, name := range services {
		list := must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))).(protoreflect.ServiceDescriptor).Methods()
		for i := range list.Len() {
			methods[name+"/"+string(list.Get(i).Name())] = list.Get(i)
		}
	}
	require.Greater(t, len(methods), 45)
	return methods
}

// shape lists all fields in a message, at any depth, with their numbers and types.
func shape(m protoreflect.MessageDescriptor, path string, outer []protoreflect.FullName) (lines []string) {
	if slices.Contains(outer, m.FullName()) {
		return nil
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		name := fmt.Sprintf("%s.%s", path, f.Name())
		lines = append(lines, fmt.Sprint(name, " = ", f.Number(), f.Cardinality(), f.Kind(), f.ContainingOneof() != nil))
		if f.Message() != nil {
			lines = append(lines, shape(f.Message(), name, append(outer, m.FullName()))...)
		}
		for k := 0; f.Enum() != nil && k < f.Enum().Values().Len(); k++ {
			value := f.Enum().Values().Get(k)
			lines = append(lines, fmt.Sprint(name, " has ", value.Name(), " = ", value.Number()))
		}
	}
	return lines
}

func methodShape(m protoreflect.MethodDescriptor) []string {
	return slices.Concat(shape(m.Input(), "request", nil), shape(m.Output(), "response", nil),
		[]string{fmt.Sprint("streams ", m.IsStreamingClient(), m.IsStreamingServer())})
}

func TestEveryMethodAndFieldOfEtcdIsDeclared(t *testing.T) {
	file := filepath.Join(t.TempDir(), "descriptors")
	program, err := exec.LookPath("protoc")
	if err != nil {
		program = "protoc-c"
	}
	headers := must(exec.Command("pkg-config", "--variable=includedir", "libprotobuf-c").Output())
	protoc := exec.Command(program, "-I.", "-I"+strings.TrimSpace(string(headers)), "--include_imports", "--descriptor_set_out="+file)
	protoc.Args = append(protoc.Args, must(filepath.Glob("proto/*.proto"))...)
	protoc.Stderr = os.Stderr
	must(0, protoc.Run())
	var set descriptorpb.FileDescriptorSet
	must(0, proto.Unmarshal(must(os.ReadFile(file)), &set))
	files := must(protodesc.NewFiles(&set))
	_, etcd := startEtcd(t, 1)
	for name, theirs := range etcdMethods(t, etcd[0]) {
		ours, err := files.FindDescriptorByName(theirs.FullName())
		if name != downgrade && assert.NoError(t, err, name) {
			known := methodShape(ours.(protoreflect.MethodDescriptor))
			assert.Empty(t, slices.DeleteFunc(methodShape(theirs), func(line string) bool { return slices.Contains(known, line) }), name)
		}
	}
}

// tour calls each method so that it succeeds and has much to tell. A step is a method and its
// request. $NAME stands for the last field NAME in an answer of the same server.
const tour = `
Lease/LeaseGrant ID: 7 TTL: 600
KV/Put key: "a" value: "1" lease: 7
KV/Put key: "b" value: "1" lease: 7
KV/Put key: "a" value: "2" lease: 7 prev_kv: true
KV/Range key: "a" range_end: "z" limit: 1
KV/RangeStream key: "a" range_end: "z" limit: 1
KV/Txn success {request_range {key: "a"}} success {request_put {key: "a" value: "3" lease: 7 prev_kv: true}} success {request_txn {success {request_delete_range {key: "b" prev_kv: true}}}}
Watch/Watch create_request {key: "a" watch_id: 5}
Lease/LeaseKeepAlive ID: 7
Lease/LeaseTimeToLive ID: 7 keys: true
Lease/LeaseLeases
KV/DeleteRange key: "a" prev_kv: true
KV/Compact revision: 3 physical: true
Watch/Watch create_request {key: "b" range_end: "a"}
v3lockpb.Lock/Lock name: "l" lease: 7
v3lockpb.Lock/Unlock key: "l/7"
v3electionpb.Election/Campaign name: "e" lease: 7 value: "1"
v3electionpb.Election/Proclaim leader {name: "e" key: "e/7" rev: $rev lease: 7} value: "2"
v3electionpb.Election/Leader name: "e"
v3electionpb.Election/Observe name: "e"
v3electionpb.Election/Resign leader {name: "e" key: "e/7" rev: $rev lease: 7}
Lease/LeaseRevoke ID: 7
grpc.health.v1.Health/Check
grpc.health.v1.Health/List
grpc.health.v1.Health/Watch
Maintenance/Alarm action: ACTIVATE alarm: NOSPACE memberID: 99
Maintenance/Status
Maintenance/Alarm action: DEACTIVATE alarm: NOSPACE memberID: 99
Maintenance/MoveLeader targetID: $leader
Maintenance/Hash
Maintenance/HashKV
Maintenance/Defragment
Maintenance/Snapshot
Cluster/MemberList linearizable: true
Cluster/MemberAdd peerURLs: "http://127.0.0.1:1" isLearner: true
Cluster/MemberUpdate ID: $added peerURLs: "http://127.0.0.1:2"
Cluster/MemberPromote ID: $added
Cluster/MemberRemove ID: $added
Auth/UserAdd name: "root" password: "a"
Auth/UserChangePassword name: "root" password: "b"
Auth/UserGrantRole user: "root" role: "root"
Auth/RoleAdd name: "r"
Auth/RoleGrantPermission name: "r" perm {permType: WRITE key: "a" range_end: "b"}
Auth/UserGrantRole user: "root" role: "r"
Auth/UserGet name: "root"
Auth/UserList
Auth/RoleGet role: "r"
Auth/RoleList
Auth/RoleRevokePermission role: "r" key: "a" range_end: "b"
Auth/UserRevokeRole name: "root" role: "r"
Auth/RoleDelete role: "r"
Auth/AuthEnable
Auth/Authenticate name: "root" password: "b"
Auth/AuthStatus
Auth/AuthDisable
Auth/UserDelete name: "root"`

// filled adds the paths of all fields that are set, and remembers their values by name.
func filled(m protoreflect.Message, path string, paths map[string]bool, values map[string]string) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := fmt.Sprintf("%s.%s", path, f.Name())
		paths[name] = true
		switch {
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				filled(v.Message(), fmt.Sprintf("%s[%s]", name, key), paths, values)
				return true
			})
		case f.Message() == nil:
			values[string(f.Name())] = v.String()
		case f.IsList():
			for i := range v.List().Len() {
				filled(v.List().Get(i).Message(), name, paths, values)
			}
		default:
			filled(v.Message(), name, paths, values)
		}
		return true
	})
}

// A tourist takes the tour on one server.
type tourist struct {
	conn   *grpc.ClientConn
	ctx    context.Context
	values map[string]string
}

// step makes a call, and gives its outcome and the fields that its answers have set.
func (v *tourist) step(t *testing.T, name string, method protoreflect.MethodDescriptor, text string) (string, map[string]bool) {
	request := must(protoregistry.GlobalTypes.FindMessageByName(method.Input().FullName())).New().Interface()
	must(0, prototext.Unmarshal([]byte(os.Expand(text, func(key string) string { return v.values[key] })), request))
	ask := first
	if slices.Contains([]protoreflect.Name{"Snapshot", "RangeStream"}, method.Name()) {
		ask = func(ctx context.Context, conn *grpc.ClientConn, name string, m proto.Message) answer {
			return call(ctx, conn, name, m)
		}
	}
	var a answer
	until(t, "the cluster is calm", func() bool {
		a = ask(v.ctx, v.conn, name, request)
		return !strings.Contains(a.outcome(), "unhealthy")
	})
	paths := map[string]bool{}
	for _, m := range a.messages {
		filled(m.ProtoReflect(), "", paths, v.values)
		switch r := m.(type) {
		case *pb.MemberAddResponse:
			v.values["added"] = fmt.Sprint(r.Member.ID)
		case *pb.AuthenticateResponse:
			v.ctx = metadata.AppendToOutgoingContext(v.ctx, "token", r.Token)
		}
	}
	return a.outcome(), paths
}

func TestEveryMethodAnswersWithTheFieldsOfEtcd(t *testing.T) {
	nodes, conns := startSynod(t)
	if os.Getenv("ENGINE") == "paxos" {
		must(nodes.Do("engine", "multipaxos")) // etcd has no cluster without a leader
	}
	_, etcd := startEtcd(t, 1)
	methods := etcdMethods(t, etcd[0])
	missed := maps.Clone(methods)
	until(t, "the third member leads", func() bool {
		id := statusOf(t.Context(), conns[2]).Header.MemberId
		for _, conn := range conns {
			call(t.Context(), conn, "Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: id})
		}
		return statusOf(t.Context(), conns[2]).Leader == id
	})
	ours := tourist{conns[2], t.Context(), map[string]string{}}
	theirs := tourist{etcd[0], t.Context(), map[string]string{}}
	for line := range strings.Lines(strings.TrimSpace(tour)) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if !strings.Contains(name, ".") {
			name = "etcdserverpb." + name
		}
		delete(missed, name)
		wanted, fields := theirs.step(t, name, methods[name], text)
		outcome, ourFields := ours.step(t, name, methods[name], text)
		// The learner of the tour never starts.
		assert.Equal(t, !strings.HasSuffix(name, "Promote"), wanted == "OK", "%s: %s", line, wanted)
		assert.Equal(t, wanted, outcome, line)
		maps.DeleteFunc(fields, func(path string, _ bool) bool { return ourFields[path] })
		assert.Empty(t, fields, "only etcd sets these fields: %s", line)
	}
	assert.Equal(t, []string{downgrade}, slices.Collect(maps.Keys(missed)))
	assert.Equal(t, codes.Unimplemented, status.Code(call(t.Context(), conns[2], downgrade, &pb.DowngradeRequest{}).err))
}

func TestRequestsMayBeCompressedAsInEtcd(t *testing.T) {
	_, conns := startSynod(t)
	_, etcd := startEtcd(t, 1)
	for _, size := range []int{0, 1 << 20, requestBytesMax + 1, receiveBytesMax, 16 * receiveBytesMax} {
		var outcomes []string
		put := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, size)}
		for _, conn := range []*grpc.ClientConn{etcd[0], conns[0]} {
			_, err := pb.NewKVClient(conn).Put(t.Context(), put, grpc.UseCompressor(gzip.Name))
			kept := must(pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: put.Key}, grpc.UseCompressor(gzip.Name)))
			outcomes = append(outcomes, fmt.Sprint(err, len(kept.Kvs[0].Value)))
		}
		assert.Equal(t, outcomes[0], outcomes[1], size)
	}
}
