//go:build linux

package throughput_test

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

const (
	largeGroupMembers    = 3
	largeGroupPartitions = 1200
)

// BenchmarkLargeFailover kills one member of a large group, with and without ending the session in its file. It measures the time
// until every partition has committed a record that was sent after the kill.
func BenchmarkLargeFailover(b *testing.B) {
	s := startBrokers(b, 3)
	listed, err := s.admin.ListBrokers(b.Context())
	testutil.Must(b, err)
	g := largeGroup{brokers: s, b: b}
	g.spec = counterSpec{Broker: net.JoinHostPort(listed[0].Host, fmt.Sprint(listed[0].Port)), Copies: true}
	g.spec.In = s.createTopic(b, largeGroupPartitions, 1)
	g.spec.Out = s.createTopic(b, 12, s.count)
	g.producer, err = kgo.NewClient(s.seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(b, err)
	defer g.producer.Close()

	ctx, cancel := context.WithCancel(b.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		for retry.Sleep(ctx, time.Second) == nil {
			g.sendToAll()
		}
	})

	var withFile, withoutFile []float64
	for b.Loop() {
		withFile = append(withFile, g.failover(true))
		withoutFile = append(withoutFile, g.failover(false))
	}
	b.Logf("with a session file %.1f s, without %.1f s", withFile, withoutFile)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(quantile(withFile, 0.5), "session-file-s")
	b.ReportMetric(quantile(withoutFile, 0.5), "ttl-s")
}

type largeGroup struct {
	brokers
	b        *testing.B
	spec     counterSpec
	producer *kgo.Client
}

func (g largeGroup) sendToAll() kgo.ProduceResults {
	var records []*kgo.Record
	for p := range int32(largeGroupPartitions) {
		records = append(records, &kgo.Record{Topic: g.spec.In, Partition: p})
	}
	return g.producer.ProduceSync(g.b.Context(), records...)
}

// failover uses a new group, so that no probation applies.
func (g largeGroup) failover(endSession bool) (seconds float64) {
	b := g.b
	g.spec.Group = "group-" + cryptorand.Text()[:8]
	testutil.Must(b, kafka.CreateClaimsTopic(b.Context(), g.spec.config(), g.seeds))
	var last *counterProcess
	for range largeGroupMembers {
		g.spec.Folder = b.TempDir()
		last = workerCounter.start(b, g.spec)
		defer last.Kill()
	}
	testutil.Await(b, countPatience, g.checkBalance)
	g.awaitCommits(g.sendToAll())
	time.Sleep(rand.N(3 * time.Second)) // The kill comes at any time between two renewals.

	killed := time.Now()
	last.Kill()
	if endSession {
		_, err := kafka.EndSessions(b.Context(), g.spec.config(), g.seeds)
		testutil.Must(b, err)
	}
	g.awaitCommits(g.sendToAll())
	return time.Since(killed).Seconds()
}

func (g largeGroup) checkBalance() error {
	groups, err := g.admin.DescribeGroups(g.b.Context(), g.spec.Group)
	group := groups[g.spec.Group]
	if len(group.Members) < largeGroupMembers || len(group.AssignedPartitions()[g.spec.In]) < largeGroupPartitions {
		return errors.Join(err, errors.New("the group is not balanced"))
	}
	return nil
}

func (g largeGroup) awaitCommits(sent kgo.ProduceResults) {
	testutil.Must(g.b, sent.FirstErr())
	ctx, cancel := context.WithTimeout(g.b.Context(), countPatience)
	defer cancel()
	var offsets kadm.OffsetResponses
	for _, result := range sent {
		for r := result.Record; offsets[r.Topic][r.Partition].At <= r.Offset; {
			testutil.Must(g.b, retry.Sleep(ctx, 100*time.Millisecond))
			offsets, _ = g.admin.FetchOffsets(ctx, g.spec.Group)
		}
	}
}
