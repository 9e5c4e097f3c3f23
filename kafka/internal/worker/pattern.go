package worker

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// matchInterval is how often a Worker with a pattern lists the topics. Each response describes every partition of the cluster.
const matchInterval = 10 * time.Second

// SetMatches gives a Worker with a pattern its topics. The first call must come after Attach and before Start.
func (w *Worker) SetMatches(matches kclient.Matches) {
	w.fetcher.SetTopics(matches.Names()) // The fetcher must know a topic before the group can assign it.
	w.matches.Store(&matches)
}

// matchedCounts is slotgroup.Role.Matched.
func (w *Worker) matchedCounts() map[string]int32 { return w.matches.Load().Counts() }

// storePattern is slotgroup.Role.BeforeJoin. It sends no request unless the pattern is new to the group, or the last process had another.
func (w *Worker) storePattern(ctx context.Context, log *claimlog.Log) error {
	err := kclient.Outlast(ctx, w.cfg.Timing.TTL, w.base.Config().Client, func(error) {}, func() error {
		ctx, cancel := context.WithTimeout(ctx, max(w.cfg.Timing.TTL, kclient.StepTimeout(w.client.Timeout)))
		defer cancel()
		if err := w.storeFirstMatches(ctx, log); err != nil {
			return err
		}
		return sinkctl.PublishPattern(ctx, log, w.cfg.Pattern)
	})
	if err != nil {
		return fmt.Errorf("recording the group's topics: %w", err)
	}
	return nil
}

// followPattern subscribes to the topics that match now, until ctx ends. It keeps the last ones while it cannot list them.
func (w *Worker) followPattern(ctx context.Context) {
	trouble := w.base.NewTrouble(w.cfg.Group, time.Minute)
	reported := map[string]bool{}
	for retry.Sleep(ctx, w.client.PollInterval(matchInterval)) == nil {
		w.reportOwnOutput(reported)
		matches, err := w.fetcher.ListMatches(ctx, w.cfg.Pattern)
		trouble.Note(err)
		if err == nil && !maps.Equal(matches.Counts(), w.matchedCounts()) {
			w.SetMatches(matches)
			w.member.Resubscribe()
		}
		w.forgetDeletedTopics()
	}
}

// forgetDeletedTopics removes the ended partitions of the topics that no longer match, so that they do not accumulate.
func (w *Worker) forgetDeletedTopics() {
	matches := *w.matches.Load()
	w.mu.Lock()
	partitions := maps.Clone(w.partitions)
	w.mu.Unlock()
	for slot, p := range partitions {
		if _, exists := matches[p.Topic()]; exists || !p.Tenure().State().Terminal() {
			continue
		}
		w.mu.Lock()
		if w.partitions[slot] == p {
			delete(w.partitions, slot)
		}
		w.mu.Unlock()
	}
}

// reportOwnOutput reports each topic that the Worker both reads and writes, once. It does not stop the Worker, because such a loop
// can be intended, as with a topic for retries.
func (w *Worker) reportOwnOutput(reported map[string]bool) {
	for _, topic := range w.fetcher.Topics() {
		if w.fence == nil || reported[topic] || !w.fence.HasOutput(topic) {
			continue
		}
		reported[topic] = true
		const text = "the Worker reads its own output, because topic %s matches TopicPattern %#.100q; unless that is intended, narrow the pattern or write to another topic"
		w.Report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: w.cfg.Group, Attempt: 1, Err: fmt.Errorf(text, topic, w.cfg.Pattern)})
	}
}
