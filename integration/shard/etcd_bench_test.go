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

	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// BenchmarkBesideEtcd compares shard sets on Cassandra with etcd's mutexes. The sides take turns, and it reports medians.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./shard -run '^$' -bench BesideEtcd -benchtime 5x
func BenchmarkBesideEtcd(b *testing.B) {
	if os.Getenv("TENURE_TEST_ETCD") == "" {
		b.Skip("left out: set TENURE_TEST_ETCD to the endpoints of a three-member etcd cluster")
	}
	s := cassandraServers(b)
	first, second := s.backend(b, "a", nil, new(counter)), s.backend(b, "b", nil, new(counter))
	etcd, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("TENURE_TEST_ETCD"), ",")})
	testutil.Must(b, err)
	defer etcd.Close()

	for range 2 { // warm up
		ownAll(b, first, 10_000)
		lockAll(b, etcd, 1000)
		moveGaps(b, first, second)
	}
	var thousand, tenThousand, locks, gaps, handovers []time.Duration
	var heap float64
	for b.Loop() {
		locks = append(locks, lockAll(b, etcd, 1000))
		took, _ := ownAll(b, first, 1000)
		thousand = append(thousand, took)
		took, heap = ownAll(b, first, 10_000)
		tenThousand = append(tenThousand, took)
		gaps, handovers = append(gaps, moveGaps(b, first, second)...), append(handovers, etcdHandovers(b, etcd)...)
	}
	ms := func(d []time.Duration) float64 { return median(d).Seconds() * 1000 }
	for unit, value := range map[string]float64{
		"own-1000-ms": ms(thousand), "etcd-1000-ms": ms(locks), "own-1000/etcd": ms(thousand) / ms(locks),
		"own-10000/own-1000": ms(tenThousand) / ms(thousand), "heap-B/shard": heap,
		"move-ms": ms(gaps), "etcd-handover-ms": ms(handovers), "move/etcd": ms(gaps) / ms(handovers),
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

// moveGaps moves 256 shards to another member, and returns for each the time from the end of its work to its next start.
func moveGaps(b *testing.B, from, to shard.Backend) []time.Duration {
	var stopped sync.Map
	starts := make(chan time.Duration, 2*size)
	work := func(ctx context.Context, n int, _ *ownership.Tenure) error {
		at, _ := stopped.LoadOrStore(n, time.Now())
		starts <- time.Since(at.(time.Time))
		<-ctx.Done()
		stopped.Store(n, time.Now())
		return nil
	}
	collect := func() (gaps []time.Duration) {
		for range size {
			gaps = append(gaps, <-starts)
		}
		return gaps
	}
	cfg := shard.Config{Name: newName(), Size: size}
	giver, err := shard.Join(b.Context(), from, cfg, work)
	testutil.Must(b, err)
	defer giver.Close(b.Context())
	collect()
	receiver, err := shard.Join(b.Context(), to, cfg, work)
	testutil.Must(b, err)
	defer receiver.Close(b.Context())
	testutil.Must(b, giver.Drain(b.Context()))
	return collect()
}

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

// etcdHandovers times from Unlock until a waiter holds the lock.
func etcdHandovers(b *testing.B, etcd *clientv3.Client) (times []time.Duration) {
	name, first, second := newName(), etcdSession(b, etcd), etcdSession(b, etcd)
	defer first.Close()
	defer second.Close()
	holder, waiter := concurrency.NewMutex(first, name), concurrency.NewMutex(second, name)
	testutil.Must(b, holder.Lock(b.Context()))
	for range 10 {
		locked := make(chan error)
		go func() { locked <- waiter.Lock(b.Context()) }()
		time.Sleep(200 * time.Millisecond) // until the waiter's watch is in sync
		start := time.Now()
		testutil.Must(b, holder.Unlock(b.Context()))
		testutil.Must(b, <-locked)
		times, holder, waiter = append(times, time.Since(start)), waiter, holder
	}
	return times
}
