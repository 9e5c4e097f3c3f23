//go:build linux

package sink_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// With default settings: a producer that aborts a tenth of its transactions, two Workers, and two sinks on a table with a
// default TTL. All four processes restart in turn. Then one Worker and one sink freeze until their groups evict them.
func TestTransactionalPipeline(t *testing.T) {
	cluster.FullOnly(t)
	out := newBed(t, together)
	out.spec.Kafka.Timing = ownership.Timing{}
	testutil.Must(t, out.db.Query("ALTER TABLE "+out.spec.Keyspace+".ledger WITH default_time_to_live = 3600").Exec())
	in := *out
	in.spec.CopyTo, in.spec.Kafka.Group, in.spec.Kafka.Topics = out.spec.topic(), "copy-"+out.spec.group(), []string{"raw-" + out.spec.topic()}
	_, err := in.admin.CreateTopic(t.Context(), 4, -1, nil, in.spec.topic())
	testutil.Must(t, errors.Join(err, in.claims(t.Context())))

	producing, stop := context.WithCancel(t.Context())
	var want map[int64]int
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	producer.Go(func() { want = in.produceTransactions(t, producing.Done()) })

	stages := []*staff{{t: t, bed: &in, told: map[string]int{}}, {t: t, bed: out, told: map[string]int{}}}
	eachStage := func(do func(*staff)) {
		for _, s := range stages {
			do(s)
		}
	}
	defer eachStage((*staff).logIfFailed)
	eachStage(func(s *staff) { s.start(0); s.start(1) })
	for i := range 2 {
		eachStage(func(s *staff) { s.awaitMembers(2) })
		eachStage(func(s *staff) { s.now[i].Leave(); s.start(i) })
	}
	eachStage(func(s *staff) { s.awaitMembers(2) })
	eachStage(func(s *staff) { s.now[0].Freeze() })
	eachStage(func(s *staff) { s.awaitMembers(1) })
	eachStage(func(s *staff) { s.now[0].Thaw() })
	eachStage(func(s *staff) { s.awaitMembers(2) })
	stop()
	producer.Wait()

	eachStage(func(s *staff) { s.bed.awaitNoLag(t) })
	if got := out.amounts(t); !maps.Equal(got, want) {
		t.Errorf("the table has %d distinct records; want each of the %d committed ones once", len(got), len(want))
	}
	var ttl *int
	testutil.Must(t, out.db.Query("SELECT TTL(source_offset) FROM "+out.spec.Keyspace+".ledger LIMIT 1").Scan(&ttl))
	if ttl != nil {
		t.Errorf("the stored offset expires in %d s", *ttl)
	}
	t.Logf("%d committed records", len(want))
}

// produceTransactions aborts every tenth transaction, including the last, and returns the committed values.
func (b *bed) produceTransactions(t *testing.T, stop <-chan struct{}) map[int64]int {
	cl, err := kgo.NewClient(append(b.spec.brokers(nil), kgo.TransactionalID(b.spec.topic()), kgo.DefaultProduceTopic(b.spec.topic()))...)
	if err != nil {
		t.Error(err)
		return nil
	}
	defer cl.Close()
	committed := map[int64]int{}
	for n := int64(1); ; n++ {
		commit := kgo.TransactionEndTry(n%10 != 0)
		var records []*kgo.Record
		for value := 5 * n; value < 5*n+5; value++ {
			records = append(records, kgo.KeyStringRecord(fmt.Sprint(value%accounts), fmt.Sprint(value)))
			if commit {
				committed[value] = 1
			}
		}
		if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), records...).FirstErr(), cl.EndTransaction(t.Context(), commit)); err != nil {
			t.Error(err)
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-stop:
			if !commit {
				return committed
			}
		}
	}
}

// copy runs a transactional Worker until ctx ends.
func (s workerSpec) copy(ctx context.Context) error {
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: s.Kafka, Transactions: &kafka.FenceConfig{}, Work: func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			var out []*kgo.Record
			for _, r := range batch {
				out = append(out, &kgo.Record{Topic: s.CopyTo, Key: r.Key, Value: r.Value})
			}
			if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], out...); err != nil {
				return err
			}
		}
	}}, s.brokers(nil)...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.WithoutCancel(ctx))
}

// awaitMembers waits until the group is stable with n members that all have partitions.
func (s *staff) awaitMembers(n int) {
	s.t.Helper()
	testutil.Until(s.t, 2*time.Minute, fmt.Sprint(n, " members own partitions"), func() bool {
		groups, _ := s.bed.admin.DescribeGroups(s.t.Context(), s.bed.spec.group())
		g := groups[s.bed.spec.group()]
		return g.State == "Stable" && len(g.Members) == n && !slices.ContainsFunc(g.Members, func(m kadm.DescribedGroupMember) bool {
			assigned, ok := m.Assigned.AsConsumer()
			return !ok || len(assigned.Topics) == 0
		})
	})
}

func (s *staff) logIfFailed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.t.Failed() {
		s.t.Log(strings.Join(s.last, "\n"))
	}
}

// awaitNoLag waits until a lag tool shows 0 for every topic that the group has offsets for.
func (b *bed) awaitNoLag(t *testing.T) {
	t.Helper()
	testutil.Until(t, time.Minute, "the lag of "+b.spec.group()+" is 0", func() bool {
		lags, err := b.admin.Lag(t.Context(), b.spec.group())
		lag := lags[b.spec.group()].Lag
		return err == nil && len(lag[b.spec.topic()]) > 0 && !slices.ContainsFunc(lag.Sorted(), func(l kadm.GroupMemberLag) bool { return l.Lag != 0 })
	})
}

// amounts counts the ledger's entries by amount, and checks that the balances add up to them.
func (b *bed) amounts(t *testing.T) map[int64]int {
	t.Helper()
	counts := map[int64]int{}
	var amount *int64
	var balance, difference int64
	rows := b.db.Query("SELECT amount, balance FROM " + b.spec.Keyspace + ".ledger").Iter()
	for rows.Scan(&amount, &balance) {
		if amount == nil {
			difference += balance
		} else {
			counts[*amount]++
			difference -= *amount
		}
	}
	testutil.Must(t, rows.Close())
	if difference != 0 {
		t.Errorf("the balances differ from the entries by %d", difference)
	}
	return counts
}
