package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/timers"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// sweptLog has grown to a number of keys of 10 kB, and has then lost all but 80 of them.
func sweptLog(keys int) (records []*kgo.Record, entries map[string]entry, content Content) {
	value := make([]byte, 10_000)
	entries = map[string]entry{}
	for i := range keys {
		records = append(records, &kgo.Record{Key: fmt.Append(nil, i), Value: value, Headers: timers.Time(i % 7).Headers()})
	}
	for i, r := range records {
		if i%(keys/80) == 0 {
			entries[string(r.Key)] = entry{string(value), timers.Stored(r)}
			content = content.with(string(r.Key), entries[string(r.Key)])
		} else {
			records = append(records, &kgo.Record{Key: r.Key})
		}
	}
	return records, entries, content
}

// Four restores take turns, because each read fails after one fetch. Together the states fill 80% of the budget.
func TestStateThatFitsIsRestoredWithinTheBoundOnMemory(t *testing.T) {
	errInterrupted := errors.New("interrupted")
	for _, peakKeys := range []int{80, 320, 2400} {
		records, want, content := sweptLog(peakKeys)
		budget := &Budget{Max: 5 * content.Bytes}
		var stores []*Store
		for range 4 {
			stores = append(stores, NewStore(txnclient.TopicPartition{}, budget))
		}
		log := Changelog{
			Commit: func(barrier *kgo.Record) error {
				barrier.Offset = int64(len(records) - 1)
				return nil
			},
			Read: func(_ context.Context, _ txnclient.TopicPartition, from, end int64, apply changelog.Apply) error {
				if from == end {
					return nil
				}
				next := min(from+20, end)
				testutil.Must(t, apply(records[from:next], next))
				return errInterrupted
			},
			Progress: func(int64, int64) {
				var memory int64
				for _, s := range stores {
					memory += s.content.Bytes
				}
				if memory > budget.Max*3/2+4*replaySlack {
					t.Fatalf("the restores use %d bytes with a limit of %d", memory, budget.Max)
				}
			},
		}
		for running := true; running; {
			running = false
			for _, s := range stores {
				err := s.Restore(t.Context(), log, content)
				if err == errInterrupted {
					running = true
				} else if err != nil || !maps.Equal(s.entries.latest, want) || s.timers.Len() != content.Timers {
					t.Fatalf("after a peak of %d keys, the state has %v: %v", peakKeys, s.content, err)
				}
			}
		}
		if budget.borrowed != 0 || budget.used != 4*content.Bytes {
			t.Errorf("the restores have left %d bytes used and %d borrowed", budget.used, budget.borrowed)
		}
	}
}
