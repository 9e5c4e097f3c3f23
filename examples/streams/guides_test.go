package streams

// This file has the Worker programs of the README and of the guides. TestManualShowsTheTestedCode keeps them equal.

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func copyPayments(ctx context.Context, owner string, opts ...kgo.Opt) (*kafka.Worker, error) {
	cfg := kafka.Config{Group: "billing", Topics: []string{"payments"}, Owner: owner}
	handle := func(_ context.Context, in *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{{Topic: "receipts", Key: in.Key, Value: in.Value}}, nil
	}
	return kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg, Handle: handle}, opts...) // It runs until Close.
}

func issueReceipt(ctx context.Context, payment *kgo.Record) ([]*kgo.Record, error) {
	amount, err := strconv.Atoi(string(payment.Value))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kafka.ErrBadRecord, err) // The payment becomes a dead letter.
	}
	receipt := &kgo.Record{Topic: "receipts", Key: payment.Key, Value: fmt.Appendf(nil, "received %d", amount)}
	return []*kgo.Record{receipt}, nil
}

func inBatches(cfg kafka.Config, convert func([]*kgo.Record) []*kgo.Record) kafka.WorkerConfig {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx) // Fails when the partition must stop.
			if err != nil {
				return err
			}
			// Commit the output and the offset atomically, even during a shutdown.
			if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], convert(batch)...); err != nil {
				return err
			}
		}
	}
	return kafka.WorkerConfig{Config: cfg, Transactions: &kafka.FenceConfig{}, Work: work}
}

func settings() kafka.WorkerConfig {
	hostname, _ := os.Hostname()
	return kafka.WorkerConfig{
		Config: kafka.Config{
			Group:              "ledger",
			Topics:             []string{"transfers"},
			Owner:              hostname,
			Hooks:              ownership.Hooks{ownership.NewLogHook(nil)},
			AllowSingleReplica: true, // Only for development.
		},
		StateTopic:      "ledger-state",
		DeadLetterTopic: "transfers-dead",
		Handle: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			return transfer(kafka.StateOf(ctx), r)
		},
	}
}

type account struct{ Balance, Limit int64 }

func transfer(state *kafka.State, r *kgo.Record) ([]*kgo.Record, error) {
	a, amount, err := read(state, r)
	if err != nil {
		return nil, err
	}
	result := "declined"
	if amount >= 0 || a.Balance+amount >= -a.Limit {
		a.Balance += amount
		result = fmt.Sprint(a.Balance)
	}
	output := &kgo.Record{Topic: "balances", Key: r.Key, Value: []byte(result)}
	return []*kgo.Record{output}, save(state, r.Key, a)
}

// read returns a record's account and amount.
func read(state *kafka.State, r *kgo.Record) (a account, amount int64, err error) {
	amount, err = strconv.ParseInt(string(r.Value), 10, 32)
	if err != nil || len(r.Key) == 0 {
		return a, 0, fmt.Errorf("%w: it needs an account and an amount", kafka.ErrBadRecord)
	}
	if stored := state.Get(r.Key); stored != nil {
		if err := json.Unmarshal(stored, &a); err != nil {
			return a, 0, fmt.Errorf("%w: %w", kafka.ErrRetry, err) // The record is not at fault.
		}
	}
	return a, amount, nil
}

func save(state *kafka.State, key []byte, a account) error {
	value, err := json.Marshal(a)
	state.Put(key, value) // If Handle returns an error, the worker drops this write.
	return err
}

func withLimits(cfg kafka.WorkerConfig) kafka.WorkerConfig {
	cfg.Topics = []string{"transfers", "limits"}
	cfg.CoPartitioned = true
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		state := kafka.StateOf(ctx)
		if r.Topic == "transfers" {
			return transfer(state, r)
		}
		if r.Value == nil { // A tombstone removes the limit.
			r.Value = []byte("0")
		}
		a, limit, err := read(state, r)
		if err != nil {
			return nil, err
		}
		a.Limit = limit
		return nil, save(state, r.Key, a)
	}
	return cfg
}
