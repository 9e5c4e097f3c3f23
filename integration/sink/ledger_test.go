//go:build linux

package sink_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// pay sends payments at an even pace.
func (b *bed) pay(t testing.TB, ctx context.Context, p plan) {
	cl, err := kgo.NewClient(append(b.spec.brokers(nil), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Error(err)
		return
	}
	defer cl.Close()
	rng := rand.New(rand.NewPCG(p.seed, 2))
	began := time.Now()
	for i := range p.payments {
		if i%100 == 0 {
			time.Sleep(time.Until(began.Add(p.length * time.Duration(i) / time.Duration(p.payments))))
		}
		r := &kgo.Record{Topic: b.spec.topic(), Partition: rng.Int32N(partitions), Key: fmt.Append(nil, "a", rng.IntN(accounts)), Value: fmt.Append(nil, 1+rng.IntN(1000))}
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("a payment was not sent: %v", err)
			}
		})
	}
	if err := cl.Flush(ctx); err != nil {
		t.Error(err)
	}
}

// statement is what the ledger should say, from what the topic has.
type statement struct {
	payments int
	ends     map[int32]int64  // by partition: the offset after the last payment
	balances map[string]int64 // by place and entry
}

// sent reads the topic from its start.
func (b *bed) sent(t testing.TB, ctx context.Context) statement {
	t.Helper()
	ends, err := b.admin.ListEndOffsets(ctx, b.spec.topic())
	testutil.Must(t, err)
	cl, err := kgo.NewClient(append(b.spec.brokers(nil), kgo.ConsumeTopics(b.spec.topic()))...)
	testutil.Must(t, err)
	defer cl.Close()
	s := statement{ends: map[int32]int64{}, balances: map[string]int64{}}
	var left int64
	for p := range int32(partitions) {
		o, ok := ends.Lookup(b.spec.topic(), p)
		if !ok || o.Err != nil {
			t.Fatalf("the end of partition %d: %v", p, o.Err)
		}
		s.ends[p], left = o.Offset, left+o.Offset
	}
	books := map[int32]map[string]int64{}
	for left > 0 {
		fetches := cl.PollRecords(ctx, 10_000)
		if ctx.Err() != nil {
			t.Fatalf("%d payments cannot be read back", left)
		}
		for _, r := range fetches.Records() {
			if books[r.Partition] == nil {
				books[r.Partition] = map[string]int64{}
			}
			for _, e := range b.spec.post(books[r.Partition], r) {
				s.balances[fmt.Sprint(e[0], " ", e[1])] = e[3].(int64)
			}
			s.payments++
			left--
		}
	}
	return s
}

// untilDone waits until the workers have come to the end, for as long as they come
// further.
func (b *bed) untilDone(t testing.TB, want statement) {
	t.Helper()
	var most int64
	for moved := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		done, sum := true, int64(0)
		for p, at := range b.positions(t.Context()) {
			done, sum = done && at >= want.ends[p], sum+at
		}
		if done {
			return
		}
		if sum > most {
			most, moved = sum, time.Now()
		}
		if time.Since(moved) > 2*time.Minute {
			t.Fatalf("%d payments are worked off, of %d, and no more for %v", most, want.payments, time.Since(moved))
		}
	}
}

// positions are the offsets that the workers have come to, as far as they can be read now.
func (b *bed) positions(ctx context.Context) map[int32]int64 {
	all := map[int32]int64{}
	var group kadm.OffsetResponses
	if b.spec.Layout == unfenced || b.spec.Layout == journaled {
		group, _ = b.admin.FetchOffsets(ctx, b.spec.group())
	}
	for p := range int32(partitions) {
		var at int64
		switch b.spec.Layout {
		case unfenced, journaled:
			o, _ := group.Lookup(b.spec.topic(), p)
			at = o.At
		case spread:
			_ = b.db.Query("SELECT source_offset FROM "+b.spec.Keyspace+".tenure_offset WHERE target = 'ledger' AND topic = ? AND part = ? LIMIT 1", b.spec.topic(), p).
				WithContext(ctx).Consistency(gocql.Quorum).Scan(&at)
		default:
			_ = b.db.Query("SELECT source_offset FROM "+b.spec.Keyspace+".ledger WHERE place = ? LIMIT 1", fmt.Sprint(p)).
				WithContext(ctx).Consistency(gocql.Quorum).Scan(&at)
		}
		all[p] = at
	}
	return all
}

// audit compares the ledger with what the topic has, payment by payment.
func (b *bed) audit(t testing.TB, ctx context.Context, want statement) (damage []string) {
	t.Helper()
	found := map[string]int64{}
	var place string
	var entry *string
	var balance int64
	rows := b.db.Query("SELECT place, entry, balance FROM " + b.spec.Keyspace + ".ledger").WithContext(ctx).Consistency(gocql.Quorum).PageSize(2000).Iter()
	for rows.Scan(&place, &entry, &balance) {
		if entry != nil {
			found[place+" "+*entry] = balance
		}
	}
	testutil.Must(t, rows.Close())
	for e, w := range want.balances {
		switch got, ok := found[e]; {
		case !ok:
			damage = append(damage, e+" is missing")
		case got != w:
			damage = append(damage, fmt.Sprintf("%s: the balance is %d, and should be %d", e, got, w))
		}
	}
	for e := range found {
		if _, ok := want.balances[e]; !ok {
			damage = append(damage, e+" should not be there")
		}
	}
	return damage
}
