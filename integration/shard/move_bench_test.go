//go:build linux && etcd

package shard_test

import (
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkMove compares a planned move on Cassandra with that of the previous release, and with the handover of etcd's mutex.
// The sides take turns, and it reports medians.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./shard -run '^$' -bench Move -benchtime 6x
func BenchmarkMove(b *testing.B) {
	etcd := etcdClient(b)
	s := cassandraServers(b)
	released := child.Release(b, child.PreviousRelease(b), "integration/shard/mover").Build(b, "integration", "./shard/mover")
	current := child.WorkTree.Build(b, "integration", "./shard/mover")
	movers := []string{current, released}
	for _, mover := range movers { // warm up
		s.moveGaps(b, mover)
	}
	gaps := map[string][]time.Duration{}
	var handovers []time.Duration
	for b.Loop() {
		for _, mover := range movers {
			gaps[mover] = append(gaps[mover], s.moveGaps(b, mover)...)
		}
		slices.Reverse(movers) // The servers get faster as they run.
		handovers = append(handovers, etcdHandovers(b, etcd)...)
	}
	move := medianMS(gaps[current])
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(move, "move-ms")
	b.ReportMetric(medianMS(gaps[released]), "released-move-ms")
	b.ReportMetric(move/medianMS(gaps[released]), "move/released")
	b.ReportMetric(medianMS(handovers), "etcd-handover-ms")
	b.ReportMetric(move/medianMS(handovers), "move/etcd")
}

// moveGaps runs a mover once.
func (s servers) moveGaps(b *testing.B, mover string) (gaps []time.Duration) {
	ctx, cancel := context.WithTimeout(b.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, mover, append([]string{keyspace, newName()}, s.Nodes...)...)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%s", mover, err, &log)
	}
	testutil.Must(b, json.Unmarshal(out, &gaps))
	return gaps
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
