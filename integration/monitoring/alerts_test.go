//go:build linux

package monitoring

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	stalledAlert  = "TenurePartitionStalled"
	noMemberAlert = "TenureGroupNoMember"
)

// alertBed has a Worker and both sinks, under the rules of alerts.yaml with shorter times.
type alertBed struct {
	*fleet
	prometheus
}

func TestAlertsFireOnlyWhilePartitionsAreNotProcessed(t *testing.T) {
	testutil.FullOnly(t)
	b := alertBed{fleet: newFleet(t, brisk, "work", "cassandra-sink", "sql-sink")}
	b.kafka.StartedOnly(t, "freezes the brokers")
	for _, owner := range []string{"a", "b"} {
		b.start(owner)
		testutil.Until(t, patience, owner+" listens", func() bool { return b.last(listeningMessage, "").replica == owner })
		b.addresses[owner] = b.last(listeningMessage, "").Address
	}
	stopFeeding := b.feed()
	b.awaitWork()
	b.prometheus = startPrometheus(t, b.addresses)

	for owner := range b.addresses {
		b.stop(owner)
		b.start(owner)
		b.awaitWork()
	}
	stopProcessing, leave := b.startForeignConsumers()
	time.Sleep(shortStall + shortFor + 20*time.Second)
	stopFeeding()
	b.awaitEachGroup(`max by (group) (tenure_group_lag{job="app"}) == 0`)
	b.wantNone(`last_over_time(ALERTS{job="app", alertstate="firing"}[1h])`)

	stopProcessing()
	testutil.Must(t, b.send(50, "good"))
	b.awaitEachGroup(firing(stalledAlert))
	const backlog = `min by (group) (tenure_group_lag{job="app"}) >= 50`
	b.awaitEachGroup(backlog)
	b.awaitEachGroup(`sum by (group) (tenure_sink_lag{job="app"}) == 0`)

	frozen := time.Now()
	for _, node := range b.kafka.Nodes() {
		testutil.Must(t, node.Freeze())
	}
	b.awaitEachGroup(firing(noMemberAlert))
	b.awaitEachGroup(backlog)
	b.wantNone(fmt.Sprintf(`changes(tenure_group_lag[%.0fs]) > 0`, time.Since(frozen).Seconds()))
	testutil.Must(t, b.kafka.Heal(t.Context()))
	leave()
	b.awaitEachGroup(`max by (group) (tenure_group_lag{job="app"}) == 0 unless on (group) ALERTS`)

	for _, replica := range b.replicas {
		replica.Kill()
	}
	b.awaitEachGroup(firing(noMemberAlert))
}

func firing(alert string) string {
	return fmt.Sprintf(`ALERTS{job=%q, alertname=%q, alertstate="firing"}`, job, alert)
}

// startForeignConsumers adds a member without Tenure to each group.
func (b alertBed) startForeignConsumers() (stopProcessing, leave func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var polling sync.WaitGroup
	var clients []*kgo.Client
	for _, name := range b.spec.Features {
		cl, err := kgo.NewClient(b.spec.brokers(), kgo.ConsumerGroup(b.spec.App+"-"+name), kgo.ConsumeTopics(b.spec.input()), kgo.DisableAutoCommit())
		testutil.Must(b.t, err)
		b.t.Cleanup(cl.Close)
		clients = append(clients, cl)
		polling.Go(func() {
			for ctx.Err() == nil {
				poll, cancel := context.WithTimeout(ctx, time.Second)
				cl.PollFetches(poll)
				cancel()
				_ = cl.CommitUncommittedOffsets(ctx) // The next pass tries again.
			}
		})
	}
	stopProcessing = func() {
		cancel()
		polling.Wait()
	}
	return stopProcessing, func() {
		for _, cl := range clients {
			cl.Close()
		}
	}
}

func (b alertBed) awaitEachGroup(expression string) {
	b.t.Helper()
	began := time.Now()
	testutil.Await(b.t, patience, func() error {
		time.Sleep(scrapeInterval / 4)
		result, err := b.query(expression, time.Second, 0)
		for _, name := range b.spec.Features {
			if !slices.ContainsFunc(result, func(s series) bool { return s.Metric["group"] == b.spec.App+"-"+name }) {
				return fmt.Errorf("%s lacks %s: %v, %v", expression, name, result, err)
			}
		}
		return nil
	})
	b.t.Logf("%s after %v", expression, time.Since(began).Round(time.Second))
}

func (b alertBed) wantNone(expression string) {
	b.t.Helper()
	if result, err := b.query(expression, time.Second, 0); err != nil || len(result) > 0 {
		b.t.Errorf("%s: %v, %v", expression, result, err)
	}
}
