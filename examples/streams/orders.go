package streams

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

const (
	payWithin = 15 * time.Minute
	grace     = 30 * time.Second // For a payment that is on its way to Kafka.
)

// Orders reports each order as paid or cancelled. The key of both topics is the order's id.
func Orders(group kafka.Config) kafka.WorkerConfig {
	group.Topics = []string{"orders", "payments"}
	return kafka.WorkerConfig{
		Config:          group,
		CoPartitioned:   true,
		StateTopic:      "orders-state",
		DeadLetterTopic: "orders-dead",
		Handle:          match,
		OnTimer:         giveUp,
	}
}

// match stores whichever of the order and its payment comes first.
func match(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	if len(r.Key) == 0 { // Otherwise any such payment would pay for any such order.
		return nil, fmt.Errorf("%w: it has no order id", kafka.ErrBadRecord)
	}
	state := kafka.StateOf(ctx)
	switch string(state.Get(r.Key)) {
	case "":
		state.Put(r.Key, []byte(r.Topic))
		state.SetTimer(r.Key, r.Timestamp.Add(payWithin+grace))
		return nil, nil
	case r.Topic: // A duplicate.
		return nil, nil
	}
	state.Put(r.Key, nil) // This also cancels the timer.
	return result(r, "paid"), nil
}

// giveUp gets the timer's key, the key's value and the timer's time.
func giveUp(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	kafka.StateOf(ctx).Put(r.Key, nil)
	if string(r.Value) == "payments" {
		return result(r, "refund"), nil
	}
	return result(r, "cancelled"), nil
}

func result(r *kgo.Record, value string) []*kgo.Record {
	return []*kgo.Record{{Topic: "results", Key: r.Key, Value: []byte(value), Timestamp: r.Timestamp}}
}
