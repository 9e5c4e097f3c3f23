//go:build !dcfad77

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func init() {
	features = append(features, addState)
	verbs["relay"] = relay
}

// addState makes an output's value the concatenation of its key's values. The value "clear" deletes the key afterwards.
func addState(cfg *kafka.WorkerConfig) {
	cfg.StateTopic = cfg.Group + "-state"
	handle := cfg.Handle
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		out, err := handle(ctx, r)
		if err != nil {
			return nil, err
		}
		state := kafka.StateOf(ctx)
		out[0].Value = slices.Concat(state.Get(r.Key), r.Value)
		if string(r.Value) == "clear" {
			state.Put(r.Key, nil)
		} else {
			state.Put(r.Key, out[0].Value)
		}
		return out, nil
	}
}

// relay prints the checkpoint of a resource, and appends "+" to it.
func relay(ctx context.Context, cfg kafka.Config, brokers kgo.Opt) error {
	client, err := kafka.Open(ctx, cfg, brokers)
	if err != nil {
		return err
	}
	defer client.Close(context.WithoutCancel(ctx))
	return ownership.Run(ctx, client, "relay", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := client.TakeOver(ctx, t)
		if err != nil {
			return err
		}
		checkpoint, err := w.Checkpoint(ctx)
		if err != nil {
			return err
		}
		fmt.Println(checkpoint)
		_, err = w.WriteCheckpoint(ctx, checkpoint+"+")
		return err
	})
}
