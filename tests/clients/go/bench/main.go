// Command bench is the closed loop of `synod-bench put` on etcd's own client, for scripts/bench.
// It prints an empty line when the warm-up is over, and its counts as JSON at the end.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const connections, clients, keys, valueBytes = 16, 256, 100000, 256

var done, failed, timedOut atomic.Int64

func putForever(client *clientv3.Client) {
	value := strings.Repeat("v", valueBytes)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := client.Put(ctx, fmt.Sprintf("k%015d", rand.IntN(keys)), value)
		cancel()
		if err == nil {
			done.Add(1)
		} else {
			failed.Add(1)
		}
		if errors.Is(err, context.DeadlineExceeded) {
			timedOut.Add(1)
		}
	}
}

func main() {
	warmup := flag.Duration("warmup", time.Second, "warm up for this long")
	duration := flag.Duration("duration", 4*time.Second, "measure for this long")
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("usage: bench [FLAG...] ENDPOINT...")
	}
	for i := range connections {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{flag.Arg(i % flag.NArg())}})
		if err != nil {
			log.Fatal(err)
		}
		for range clients / connections {
			go putForever(client)
		}
	}
	time.Sleep(*warmup)
	fmt.Println()
	before, began := done.Load(), time.Now()
	time.Sleep(*duration)
	for done.Load() == before && failed.Load() == 0 {
		time.Sleep(time.Millisecond)
	}
	count := done.Load() - before
	err := json.NewEncoder(os.Stdout).Encode(map[string]any{
		"done": count, "failed": failed.Load(), "timed_out": timedOut.Load(),
		"ops_per_second": float64(count) / time.Since(began).Seconds(),
	})
	if err != nil {
		log.Fatal(err)
	}
}
