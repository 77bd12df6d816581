package api

import (
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
)

func TestRangeStreamAddsUpToRange(t *testing.T) {
	f := start(t)
	kv, large := pb.NewKVClient(f.c.ActiveConnection()), grpc.MaxCallRecvMsgSize(1<<30)
	var revision int64
	for i := range 100 {
		revision = f.put(fmt.Sprintf("a%02d", i), strings.Repeat("x", i/60*600<<10))
	}
	for _, r := range []*pb.RangeRequest{{}, {Limit: 1}, {Limit: 16}, {Limit: 65}, {CountOnly: true},
		{Limit: 100, KeysOnly: true}, {Revision: revision - 50}, {Revision: revision - 100}} {
		r.Key, r.RangeEnd = a, b
		wanted, pages := must(kv.Range(f.ctx, r, large)), must(kv.RangeStream(f.ctx, r, large))
		sum := must(pages.Recv()).RangeResponse
		f.put("a99", "too late")
		for sum.Header == nil {
			proto.Merge(sum, must(pages.Recv()).RangeResponse)
		}
		f.Equal(io.EOF, errorOf(pages.Recv()))
		f.True(proto.Equal(wanted, sum), r)
	}
	refusal := func(r *pb.RangeRequest) error { return errorOf(must(kv.RangeStream(f.ctx, r)).Recv()) }
	f.fails(refusal(&pb.RangeRequest{}), codes.InvalidArgument, "etcdserver: key is not provided")
	f.fails(refusal(&pb.RangeRequest{Key: a, SortOrder: pb.RangeRequest_DESCEND}),
		codes.Unimplemented, "RangeStream does not support custom sort orders")
	f.fails(refusal(&pb.RangeRequest{Key: a, MinModRevision: 1}),
		codes.Unimplemented, "RangeStream does not support revision filters")
}
