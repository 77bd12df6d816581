// Package differ sends the same requests to Synod and to a real etcd, and compares the answers. It
// uses no client library, so invalid requests reach both. ../../test_differ.py runs it.
//
//	servers_test.go    starts both, and makes a call
//	random_test.go     a random sequence, and what it must reach
//	requests_test.go   its requests
//	watch_test.go      its watchers
//	auth_test.go       another sequence, with users and roles
//	explained_test.go  the differences that it tolerates
//	errors_test.go     the errors that it cannot reach
//	methods_test.go    every method, and the fields of its answers
package differ

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"synod/tests/clients/cluster"
)

const (
	patience         = time.Minute
	progressInterval = 200 * time.Millisecond
	requestBytesMax  = 1536 << 10
	receiveBytesMax  = 2 << 20
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func dial(t *testing.T, endpoint string) *grpc.ClientConn {
	soon := backoff.Config{BaseDelay: 20 * time.Millisecond, MaxDelay: 20 * time.Millisecond}
	conn := must(grpc.NewClient("passthrough:"+endpoint,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: patience}),
		grpc.WithInitialWindowSize(1<<22), grpc.WithInitialConnWindowSize(1<<22), // saves pings
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true), grpc.MaxCallRecvMsgSize(1<<30))))
	t.Cleanup(func() { conn.Close() })
	return conn
}

// startSynod starts three nodes. The leader is the last.
func startSynod(t *testing.T, limits ...any) (*cluster.Cluster, []*grpc.ClientConn) {
	nodes := must(cluster.New())
	t.Cleanup(nodes.Close)
	var conns []*grpc.ClientConn
	order := append([]any{"start", progressInterval.Milliseconds()}, limits...)
	for _, endpoint := range must(nodes.Do(order...)) {
		conns = append(conns, dial(t, endpoint))
	}
	return nodes, conns
}

// startEtcd starts a cluster on a loopback address that belongs to this process.
func startEtcd(t *testing.T, count int) (members []*os.Process, conns []*grpc.ClientConn) {
	host := net.IPv4(127, byte(128+os.Getpid()>>16), byte(os.Getpid()>>8), byte(os.Getpid()))
	url := func(port int) string { return fmt.Sprintf("http://%s:%d", host, port) }
	var founders []string
	for i := range count {
		founders = append(founders, fmt.Sprintf("%d=%s", i, url(9380+i)))
	}
	for i := range count {
		etcd := exec.Command(os.Getenv("ETCD"), "--name", fmt.Sprint(i), "--data-dir", t.TempDir(),
			"--listen-client-urls", url(9370+i), "--advertise-client-urls", url(9370+i),
			"--listen-peer-urls", url(9380+i), "--initial-advertise-peer-urls", url(9380+i),
			"--initial-cluster", strings.Join(founders, ","), "--unsafe-no-fsync", "--log-level=panic",
			"--bcrypt-cost=4", "--watch-progress-notify-interval", progressInterval.String())
		etcd.Stderr = os.Stderr
		etcd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		must(0, etcd.Start())
		t.Cleanup(func() { etcd.Process.Kill(); etcd.Wait() })
		members = append(members, etcd.Process)
		conns = append(conns, dial(t, strings.TrimPrefix(url(9370+i), "http://")))
	}
	for _, conn := range conns {
		must(0, call(t.Context(), conn, "KV/Range", &pb.RangeRequest{Key: []byte("a")}).err)
	}
	return members, conns
}

// An answer is all that a call gave.
type answer struct {
	messages []proto.Message
	err      error
}

// open begins a call of a method like "KV/Put", and gives the type of its responses.
func open(ctx context.Context, conn *grpc.ClientConn, method string) (grpc.ClientStream, protoreflect.MessageType) {
	if !strings.Contains(method, ".") {
		method = "etcdserverpb." + method
	}
	name := protoreflect.FullName(strings.Replace(method, "/", ".", 1))
	output := must(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor).Output()
	stream := must(conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/"+method))
	return stream, must(protoregistry.GlobalTypes.FindMessageByName(output.FullName()))
}

func call(ctx context.Context, conn *grpc.ClientConn, method string, requests ...proto.Message) (a answer) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	stream, responses := open(ctx, conn, method)
	for _, request := range requests {
		stream.SendMsg(request) // RecvMsg tells what went wrong
	}
	stream.CloseSend()
	for {
		response := responses.New().Interface()
		if err := stream.RecvMsg(response); err == io.EOF {
			return a
		} else if err != nil {
			a.err = err
			return a
		}
		a.messages = append(a.messages, response)
	}
}

// first gives the first answer of a stream that does not end by itself.
func first(ctx context.Context, conn *grpc.ClientConn, method string, request proto.Message) answer {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	stream, responses := open(ctx, conn, method)
	stream.SendMsg(request) // RecvMsg tells what went wrong
	stream.CloseSend()
	response := responses.New().Interface()
	if err := stream.RecvMsg(response); err != nil {
		return answer{err: err}
	}
	return answer{messages: []proto.Message{response}}
}

// outcome is the code and the text.
func (a answer) outcome() string {
	s := status.Convert(a.err)
	return strings.TrimSpace(fmt.Sprint(s.Code(), " ", s.Message()))
}

func (a answer) equal(b answer) bool {
	same := a.outcome() == b.outcome() && len(a.messages) == len(b.messages)
	for i := 0; same && i < len(a.messages); i++ {
		same = proto.Equal(a.messages[i], b.messages[i])
	}
	return same
}

func (a answer) String() string { return a.outcome() + show(a.messages...) }

func show[M proto.Message](messages ...M) (text string) {
	for _, m := range messages {
		text += fmt.Sprintf("\n  {%.6000s}", must(prototext.MarshalOptions{EmitUnknown: true}.Marshal(m)))
	}
	return text
}

// walk visits a message and all messages in it, in a fixed order.
func walk(m protoreflect.Message, visit func(protoreflect.Message)) {
	visit(m)
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		switch field := fields.Get(i); {
		case field.Message() == nil || !m.Has(field):
		case field.IsList():
			for k, list := 0, m.Get(field).List(); k < list.Len(); k++ {
				walk(list.Get(k).Message(), visit)
			}
		default:
			walk(m.Get(field).Message(), visit)
		}
	}
}

// anonymize leaves of the cluster, the member and the term in a header only whether it has them.
func anonymize(response proto.Message) {
	if page, ok := response.(*pb.RangeStreamResponse); ok {
		response = page.RangeResponse
	}
	if h := headerOf(response); h != nil {
		h.ClusterId, h.MemberId, h.RaftTerm = min(h.ClusterId, 1), min(h.MemberId, 1), min(h.RaftTerm, 1)
	}
}

func headerOf(response proto.Message) *pb.ResponseHeader {
	if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return r.GetHeader()
	}
	return nil
}
