package api

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	v3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// steadyClient returns a client of the first node, and fails the test if that ever had to connect
// again. Its windows grow as they do by default, so it sends pings and settings while it reads.
func (f *fixture) steadyClient() *v3.Client {
	var dials atomic.Int32
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	c := must(v3.New(v3.Config{Endpoints: f.endpoints[:1], Context: f.ctx, Logger: zap.NewNop(),
		DialTimeout: time.Minute, // it also bounds the wait for a lease's first renewal
		DialOptions: []grpc.DialOption{dial}}))
	f.t.Cleanup(func() {
		c.Close()
		f.EqualValues(1, dials.Load(), "the node has ended the connection")
	})
	return c
}

// atOnce runs `count` goroutines, and waits for them.
func atOnce(count int, work func(i int)) {
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { work(i) })
	}
	all.Wait()
}

// ownStream gives a context whose watchers share their stream with no others.
func ownStream(ctx context.Context, i int) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "stream", fmt.Sprint(i))
}

func TestRateOfStreamsThatAreAllResetAtOnce(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	for range 2 {
		ctx, cancel := context.WithCancel(f.ctx)
		watches := make([]v3.WatchChan, 6000)
		atOnce(len(watches), func(i int) { watches[i] = c.Watch(ownStream(ctx, i), "a") })
		f.put("a", "1")
		for _, watch := range watches {
			f.Len((<-watch).Events, 1)
		}
		cancel()
	}
	must(c.Get(f.ctx, "a"))
}

func TestRateOfCallsThatTimeOut(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	atOnce(2000, func(i int) {
		for k := range 10 {
			ctx, cancel := context.WithTimeout(f.ctx, time.Duration(k*i)*time.Microsecond)
			c.Put(ctx, "a", "1") // either outcome is right
			cancel()
		}
	})
	atOnce(5000, func(int) { must(c.Get(f.ctx, "a")) })
}

func TestRateOfWatchersThatComeAndGoOnOneStream(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	lasting := c.Watch(f.ctx, "a")
	atOnce(500, func(int) {
		for range 10 {
			ctx, cancel := context.WithCancel(f.ctx)
			created := <-c.Watch(ctx, "b", v3.WithCreatedNotify())
			check(created.Err())
			check(c.RequestProgress(ctx))
			cancel()
		}
	})
	f.put("a", "1")
	for response := range lasting {
		if len(response.Events) > 0 {
			return
		}
	}
	f.Fail("the watcher that stayed has ended")
}

func TestRateOfKeepAlives(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	atOnce(5000, func(int) {
		lease := must(c.Grant(f.ctx, 600)).ID
		must(c.KeepAliveOnce(f.ctx, lease)) // this opens a stream of its own, and resets it
		if <-must(c.KeepAlive(f.ctx, lease)) == nil {
			panic("a keep-alive has ended")
		}
	})
}

func TestRateOfPingsAndWindowUpdatesDuringLargeAnswers(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	f.put("a", string(make([]byte, 1<<20)))
	atOnce(4, func(int) {
		for range 50 {
			must(c.Get(f.ctx, "a"))
		}
	})
}

// rootClient turns auth on until the test ends, and returns a client with root's password.
func (f *fixture) rootClient() *v3.Client {
	must(f.c.UserAdd(f.ctx, "root", "pw"))
	must(f.c.UserGrantRole(f.ctx, "root", "root"))
	must(f.c.AuthEnable(f.ctx))
	c := must(v3.New(v3.Config{Endpoints: f.endpoints[:1], Context: f.ctx, Logger: zap.NewNop(),
		Username: "root", Password: "pw"}))
	f.t.Cleanup(func() {
		ctx := context.WithoutCancel(f.ctx)
		must(c.AuthDisable(ctx))
		must(f.c.UserDelete(ctx, "root"))
		c.Close()
	})
	return c
}

// The client logs in again when it resumes a watch.
func TestWatchersGoOnWhenTheSamePasswordIsSetAgain(t *testing.T) {
	f := start(t)
	c := f.rootClient()
	watches := make([]v3.WatchChan, 4)
	atOnce(len(watches), func(i int) { watches[i] = c.Watch(ownStream(f.ctx, i/2), "a") })
	must(c.UserChangePassword(f.ctx, "root", "pw"))
	must(c.Put(f.ctx, "a", "1"))
	for _, watch := range watches {
		f.Equal("a=1", describe((<-watch).Events))
	}
}

// The node refuses these at their headers, so their bodies arrive for streams that it has closed.
func TestRateOfCallsThatAreRefusedEarly(t *testing.T) {
	f := start(t)
	c := f.steadyClient()
	put := &pb.PutRequest{Key: []byte("a"), Value: make([]byte, 20000)}
	atOnce(100, func(int) {
		for range 50 {
			err := c.ActiveConnection().Invoke(f.ctx, "/etcdserverpb.KV/OfALaterVersion", put, new(pb.PutResponse))
			assert.Equal(t, codes.Unimplemented, status.Code(err))
		}
	})
}

// The client logs in for each new stream.
func TestRateOfLogins(t *testing.T) {
	f := start(t)
	c := f.rootClient()
	atOnce(1000, func(i int) {
		created := <-c.Watch(ownStream(f.ctx, i), "a", v3.WithCreatedNotify())
		assert.True(t, created.Created, created.Err())
	})
}
