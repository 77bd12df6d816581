// A load of writes through etcd's official Go client, for ../test_go.py.
//
//	load ENDPOINT...
//
// The client has its default settings, and nothing here repeats a write. For each empty line on
// standard input, the program waits until every writer has finished another write and every node
// has answered one, and prints "ok". Other lines are calls: see members.go. At the end of the input
// it checks that the cluster has applied each write exactly once. The first failed write ends it
// with exit code 1.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	writersCount = 16
	patience     = 30 * time.Second
)

// A writer puts 1, 2, 3, ... under its own key, so value and version must stay equal.
type writer struct {
	key     string
	written atomic.Int64
}

var (
	ending   atomic.Bool
	answered sync.Map // ids of the members that have answered a write
)

func connect(endpoints []string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func (w *writer) put(ctx context.Context, client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	number := w.written.Load() + 1
	answer, err := client.Put(ctx, w.key, strconv.FormatInt(number, 10))
	if err != nil {
		log.Fatalf("write %d of %s failed: %v", number, w.key, err)
	}
	answered.Store(answer.Header.MemberId, true)
	w.written.Store(number)
}

func (w *writer) check(client *clientv3.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	answer, err := client.Get(ctx, w.key)
	if err != nil {
		log.Fatalf("cannot read %s: %v", w.key, err)
	}
	written, kvs := w.written.Load(), answer.Kvs
	if len(kvs) != 1 || kvs[0].Version != written ||
		string(kvs[0].Value) != strconv.FormatInt(written, 10) {
		log.Fatalf("%s has lost or doubled one of its %d writes: %v", w.key, written, kvs)
	}
}

func waitFor(what string, condition func() bool) {
	for end := time.Now().Add(patience); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			log.Fatalf("waited %v for %s", patience, what)
		}
	}
}

func waitForProgress(writers []writer, nodes int) {
	answered.Clear()
	for id := range uint64(nodes) {
		waitFor(fmt.Sprint("an answer of node ", id+1), func() bool {
			_, found := answered.Load(id + 1)
			return found
		})
	}
	for i := range writers {
		w := &writers[i]
		before := w.written.Load()
		waitFor("a write of "+w.key, func() bool { return w.written.Load() > before })
	}
}

func main() {
	endpoints := os.Args[1:]
	shared := connect(endpoints)
	writers := make([]writer, writersCount)
	var running sync.WaitGroup
	for i := range writers {
		w := &writers[i]
		w.key = fmt.Sprint("writer-", i)
		ctx := context.Background()
		if i%2 == 1 {
			ctx = clientv3.WithRequireLeader(ctx)
		}
		running.Go(func() {
			for !ending.Load() {
				if i > 0 {
					w.put(ctx, shared)
					continue
				}
				// One writer connects for each write, so that new connections race with a stop.
				own := connect(endpoints)
				w.put(ctx, own)
				own.Close()
			}
		})
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if input.Text() != "" {
			fmt.Println(memberCall(input.Text()))
			continue
		}
		waitForProgress(writers, len(endpoints))
		fmt.Println("ok")
	}
	ending.Store(true)
	running.Wait()
	var total int64
	for i := range writers {
		writers[i].check(shared)
		total += writers[i].written.Load()
	}
	fmt.Println(total, "writes, each applied once")
}
