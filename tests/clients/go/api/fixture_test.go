// Package api tests watches, leases, locks and elections through etcd's official Go client.
//
// ../../test_go_api.py gives each test a new cluster. To check the tests themselves against an etcd
// whose keys they may delete, start it with --watch-progress-notify-interval=500ms, and run
//
//	ENDPOINTS=HOST:PORT,... go test -skip 'TestFault|UnlikeEtcd'
package api

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"
	v3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"synod/tests/clients/cluster"
)

const progressInterval = 500 * time.Millisecond

type fixture struct {
	*require.Assertions
	t         *testing.T
	ctx       context.Context
	nodes     *cluster.Cluster
	endpoints []string
	c         *v3.Client // of the first node, which does not lead
}

func start(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	f := &fixture{Assertions: require.New(t), t: t, ctx: ctx}
	if given := os.Getenv("ENDPOINTS"); given != "" {
		f.endpoints = strings.Split(given, ",")
	} else {
		f.nodes = must(cluster.New())
		t.Cleanup(f.nodes.Close)
		f.order("start", progressInterval.Milliseconds())
	}
	f.c = f.node(0)
	f.delete("", v3.WithPrefix())
	return f
}

// must ends the process at an error, from any goroutine.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// later makes a call that may block, and returns a function that waits for its result.
func later[T any](call func() (T, error)) func() (T, error) {
	var value T
	ended := make(chan error, 1)
	go func() {
		var err error
		value, err = call()
		ended <- err
	}()
	return func() (T, error) {
		err := <-ended
		return value, err
	}
}

func (f *fixture) order(words ...any) { f.endpoints = must(f.nodes.Do(words...)) }

func (f *fixture) connect(endpoints ...string) *v3.Client {
	c := must(v3.New(v3.Config{Endpoints: endpoints, Context: f.ctx, Logger: zap.NewNop()}))
	f.t.Cleanup(func() { c.Close() })
	return c
}

func (f *fixture) node(i int) *v3.Client { return f.connect(f.endpoints[i%len(f.endpoints)]) }

func (f *fixture) session(node int) *concurrency.Session {
	return must(concurrency.NewSession(f.node(node)))
}

func (f *fixture) put(key, value string, options ...v3.OpOption) (revision int64) {
	return must(f.c.Put(f.ctx, key, value, options...)).Header.Revision
}

func (f *fixture) delete(key string, options ...v3.OpOption) (revision int64) {
	return must(f.c.Delete(f.ctx, key, options...)).Header.Revision
}

func (f *fixture) get(prefix string) []*mvccpb.KeyValue {
	return must(f.c.Get(f.ctx, prefix, v3.WithPrefix())).Kvs
}

func (f *fixture) grant(ttl int64) v3.LeaseID { return must(f.c.Grant(f.ctx, ttl)).ID }

// withShortLease runs steps that need a lease of this TTL to be alive, which a slow machine may not
// manage. If they fail, and the lease may have expired by then, they run again with a longer TTL.
func (f *fixture) withShortLease(ttl int64, steps func(ttl int64) error) {
	for ; ; ttl *= 3 {
		began := time.Now()
		if err := steps(ttl); err == nil || f.ctx.Err() != nil || time.Since(began).Seconds() < float64(ttl) {
			f.NoError(err)
			return
		}
	}
}

func (f *fixture) until(condition func() bool) {
	for !condition() {
		f.NoError(f.ctx.Err())
		time.Sleep(5 * time.Millisecond)
	}
}

func (f *fixture) untilKeys(prefix string, count int) {
	f.until(func() bool { return len(f.get(prefix)) == count })
}

func (f *fixture) fails(err error, code codes.Code, text string) {
	f.EqualError(err, status.Error(code, text).Error())
}

// describe gives "KEY=VALUE" for a put and "-KEY" for a delete, then "(VALUE)" for a previous value.
func describe(events []*mvccpb.Event) string {
	var words []string
	for _, e := range events {
		word := fmt.Sprintf("%s=%s", e.Kv.Key, e.Kv.Value)
		if e.Type == mvccpb.Event_DELETE {
			word = fmt.Sprintf("-%s", e.Kv.Key)
		}
		if e.PrevKv != nil {
			word += fmt.Sprintf("(%s)", e.PrevKv.Value)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}
