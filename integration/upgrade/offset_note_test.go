//go:build linux

package upgrade_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// After a dead letter, the offset's metadata has format 2. A release that took it for another topic would start over.
func TestReleaseContinuesAfterADeadLetter(t *testing.T) {
	t.Parallel()
	c := newCopiers(t, queueRelease, kafkaBrokers(t))
	c.stopInput()
	rejected := c.sent
	_, err := c.admin.CreateTopic(t.Context(), 1, 1, nil, c.name+"-dead")
	testutil.Must(t, err)
	cfg := kafka.WorkerConfig{
		Config:          kafka.Config{Group: c.name, Topics: []string{c.name + "-in"}, Owner: "current", AllowSingleReplica: true, Hooks: ownership.Hooks{}},
		Handle:          func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, errors.New("bad record") },
		DeadLetterTopic: c.name + "-dead",
	}
	var w *kafka.Worker
	testutil.Await(t, patience, func() error { // The new topic must reach every broker.
		w, err = kafka.NewWorker(t.Context(), cfg, kgo.SeedBrokers(c.brokers...))
		return err
	})
	defer w.Close(t.Context())
	testutil.Until(t, patience, "every offset has a note", func() bool {
		offsets, _ := c.admin.FetchOffsets(t.Context(), c.name)
		offsets.KeepFunc(func(o kadm.OffsetResponse) bool {
			return o.At == rejected && strings.HasPrefix(o.Metadata, "tenure/2 ")
		})
		return len(offsets[c.name+"-in"]) == copiedPartitions
	})
	testutil.Must(t, w.Close(t.Context()))

	c.startInput()
	c.awaitCommits(c.join(c.released, c.newNetwork()))
	lowest := int64(math.MaxInt64)
	for _, r := range c.readOutput() {
		var partition, offset int64
		if _, err := fmt.Sscan(string(r.Value), &partition, &offset); err == nil {
			lowest = min(lowest, offset)
		}
	}
	if lowest != rejected {
		t.Errorf("the release starts at offset %d, want %d", lowest, rejected)
	}
}
