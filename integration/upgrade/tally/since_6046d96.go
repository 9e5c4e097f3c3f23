//go:build !dcfad77 && !33095a9

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

func init() { features = append(features, addTimers) }

// addTimers lets a record with the header "timer" set its key's timer. That has an output with its time and the key's value.
func addTimers(cfg *kafka.WorkerConfig) {
	handle := cfg.Handle
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		for _, header := range r.Headers {
			at, err := time.Parse(time.RFC3339, string(header.Value))
			if header.Key == "timer" && err == nil {
				kafka.StateOf(ctx).SetTimer(r.Key, at)
			}
		}
		return handle(ctx, r)
	}
	cfg.OnTimer = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		value := fmt.Appendf(nil, "%s@%d", kafka.StateOf(ctx).Get(r.Key), r.Timestamp.Unix())
		return []*kgo.Record{{Topic: cfg.Group + "-out", Key: r.Key, Value: value}}, nil
	}
}
