package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Money moves evenly: a few payments at every beat.
const (
	beat     = 50 * time.Millisecond
	perBeat  = 8
	accounts = 32
)

// books are the parent's own record of what was paid: what the ledger must come to.
type books struct {
	mu   sync.Mutex
	paid map[string]booked // by payment
	ends map[int32]int64   // of the partitions
	err  error

	paused atomic.Bool // no payments are made
}

type booked struct {
	payment
	partition int32
}

// pay makes payments until there are enough, and returns when all are in the topic.
// Each account is credited once before any is credited again.
func (b *books) pay(ctx context.Context, enough <-chan struct{}, a access, seed uint64, told func(made int)) error {
	cl, err := kgo.NewClient(append(a.brokers(nil), kgo.DefaultProduceTopic(a.topic()), kgo.ProducerLinger(0))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	b.mu.Lock()
	n := len(b.paid) + 1
	b.mu.Unlock()
	rng := rand.New(rand.NewPCG(seed, uint64(n)))
	tick := time.NewTicker(beat)
	defer tick.Stop()
	var turn []int
	for more := true; more; {
		for i := 0; i < perBeat && !b.paused.Load(); i++ {
			if len(turn) == 0 {
				turn = rng.Perm(accounts)
			}
			p := payment{ID: paymentID(n), Account: fmt.Sprintf("acc-%02d", turn[0]+1), Cents: 100 + rng.Int64N(9900)}
			turn, n = turn[1:], n+1
			value, err := json.Marshal(p)
			if err != nil {
				return err
			}
			cl.Produce(ctx, &kgo.Record{Key: []byte(p.Account), Value: value}, func(r *kgo.Record, err error) {
				told(b.enter(p, r, err))
			})
		}
		select {
		case <-tick.C:
		case <-enough:
			more = false
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := cl.Flush(ctx); err != nil {
		return fmt.Errorf("sending the last payments: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

// enter notes a payment that is in the topic, and returns how many there are.
func (b *books) enter(p payment, r *kgo.Record, err error) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.err = fmt.Errorf("sending payment %s: %w", p.ID, err)
		return len(b.paid)
	}
	if b.paid == nil {
		b.paid, b.ends = map[string]booked{}, map[int32]int64{}
	}
	b.paid[p.ID] = booked{p, r.Partition}
	b.ends[r.Partition] = max(b.ends[r.Partition], r.Offset+1)
	return len(b.paid)
}

// partitionOf says where a payment is.
func (b *books) partitionOf(id string) (int32, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p, ok := b.paid[id]
	return p.partition, ok
}

func paymentOf(r *kgo.Record) (p payment, err error) {
	if err = json.Unmarshal(r.Value, &p); err != nil {
		err = fmt.Errorf("reading the payment at offset %d of partition %d: %w", r.Offset, r.Partition, err)
	}
	return p, err
}
