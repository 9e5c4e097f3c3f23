//go:build linux && etcd

package shard_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// BenchmarkBesideEtcd compares shard sets on Cassandra with etcd's mutexes. The sides take turns, and it reports medians.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./shard -run '^$' -bench BenchmarkBesideEtcd -benchtime 5x
func BenchmarkBesideEtcd(b *testing.B) {
	etcd := etcdClient(b)
	backend := cassandraServers(b).backend(b, "a", nil, new(counter))

	for range 2 { // warm up
		ownAll(b, backend, 10_000)
		lockAll(b, etcd, 1000)
	}
	var thousand, tenThousand, locks []time.Duration
	var heap float64
	for b.Loop() {
		locks = append(locks, lockAll(b, etcd, 1000))
		took, _ := ownAll(b, backend, 1000)
		thousand = append(thousand, took)
		took, heap = ownAll(b, backend, 10_000)
		tenThousand = append(tenThousand, took)
	}
	for unit, value := range map[string]float64{
		"own-1000-ms": medianMS(thousand), "etcd-1000-ms": medianMS(locks), "own-1000/etcd": medianMS(thousand) / medianMS(locks),
		"own-10000/own-1000": medianMS(tenThousand) / medianMS(thousand), "heap-B/shard": heap,
	} {
		b.ReportMetric(value, unit)
	}
}

func heapBytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// ownAll times a new set from Join until every shard's work runs.
func ownAll(b *testing.B, backend shard.Backend, size int) (took time.Duration, heapPerShard float64) {
	var running sync.WaitGroup
	running.Add(size)
	before, start := heapBytes(), time.Now()
	m, err := shard.Join(b.Context(), backend, shard.Config{Name: newName(), Size: size}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
		running.Done()
		<-ctx.Done()
		return nil
	})
	testutil.Must(b, err)
	defer m.Close(b.Context())
	running.Wait()
	return time.Since(start), (heapBytes() - before) / float64(size)
}

func etcdClient(b *testing.B) *clientv3.Client {
	if os.Getenv("TENURE_TEST_ETCD") == "" {
		b.Skip("left out: set TENURE_TEST_ETCD to the endpoints of a three-member etcd cluster")
	}
	etcd, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("TENURE_TEST_ETCD"), ",")})
	testutil.Must(b, err)
	b.Cleanup(func() { _ = etcd.Close() })
	return etcd
}

func medianMS(d []time.Duration) float64 { return median(d).Seconds() * 1000 }

func etcdSession(b *testing.B, etcd *clientv3.Client) *concurrency.Session {
	session, err := concurrency.NewSession(etcd)
	testutil.Must(b, err)
	return session
}

// lockAll times n locks under one session, with 32 requests in flight.
func lockAll(b *testing.B, etcd *clientv3.Client, n int) time.Duration {
	start, name, session := time.Now(), newName(), etcdSession(b, etcd)
	defer session.Close()
	var workers sync.WaitGroup
	for worker := range 32 {
		workers.Go(func() {
			for i := worker; i < n; i += 32 {
				if err := concurrency.NewMutex(session, fmt.Sprint(name, "/", i)).Lock(b.Context()); err != nil {
					b.Error(err)
				}
			}
		})
	}
	workers.Wait()
	return time.Since(start)
}
