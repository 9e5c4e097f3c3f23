package worker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

const (
	firstStartScope   = "sink-topic"
	firstPatternScope = "sink-pattern"
	firstStartVersion = 1
	firstStartTTL     = 100 * 365 * 24 * time.Hour
)

// topicAtFirstStart has the id and the partition count that a topic had when the group first read it. kgo.ConsumeStartOffset applies only
// to those partitions. A partition that is added later starts at its first record. Otherwise a start at the end of the log would skip
// what was produced to the partition before a member found it.
//
// The claims log stores it, so that the rule also holds for partitions that are added while no Worker or sink runs:
//
//	hint/sink-topic/<topic>   {"v":1,"topic_id":"1f…","partitions":12}
//
// The first process with a pattern stores it for all topics that match then, before it joins the group, and then stores the pattern. So
// a topic that matches a stored pattern and has no topicAtFirstStart was created later, and all its partitions are added ones.
//
//	hint/sink-pattern/<hash of the pattern>   as in sinkctl.EncodePattern
type topicAtFirstStart struct {
	Version    int    `json:"v"`
	ID         string `json:"topic_id"`
	Partitions int    `json:"partitions"`
}

// isAdded reports whether the partition was added, or its topic was created or recreated, after the group's first start. If the claims
// log knows neither the topic nor a pattern for it, isAdded stores a topicAtFirstStart.
func (in *input) isAdded(ctx context.Context) (bool, error) {
	stored, err := in.loadTopicAtFirstStart(ctx)
	if err != nil {
		return false, fmt.Errorf("recording the partition count for kgo.ConsumeStartOffset: %w", err)
	}
	var first topicAtFirstStart
	if json.Unmarshal([]byte(stored), &first) != nil || first.Version != firstStartVersion {
		return true, nil // An added partition starts at its first record, so this answer skips none.
	}
	return first.ID != formatTopicID(in.stream.Topic().ID) || int(in.key.Partition) >= first.Partitions, nil
}

// loadTopicAtFirstStart returns "" for a topic that was created after the first start of a pattern that it matches.
func (in *input) loadTopicAtFirstStart(ctx context.Context) (string, error) {
	p := in.p
	if err := p.w.firstStartLock.Lock(ctx); err != nil {
		return "", err
	}
	defer p.w.firstStartLock.Unlock()
	log := p.loop.Log
	if stored := log.Hint(firstStartScope, in.key.Topic); stored != "" || p.w.cfg.Pattern != nil {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(p.w.client.Timeout))
	defer cancel()
	// If the group has run without storing a topicAtFirstStart, its offsets show which partitions it had. A member that is starting now
	// stores the topicAtFirstStart before it commits an offset. So if this read sees such an offset, the Sync below sees the
	// topicAtFirstStart.
	offsets, err := p.w.fetcher.AllOffsets(ctx)
	if err != nil {
		return "", err
	}
	if err := log.Sync(ctx); err != nil {
		return "", err
	}
	patterns, err := p.w.storedPatterns(ctx, log)
	if err != nil {
		return "", err
	}
	if stored := log.Hint(firstStartScope, in.key.Topic); stored != "" || patterns.match(in.key.Topic) {
		return stored, nil
	}
	topic := in.stream.Topic()
	first, err := firstStartHint(in.key.Topic, topic.ID, topic.Partitions, offsets)
	if err != nil {
		return "", err
	}
	return first.Value, log.PutHint(ctx, first)
}

// storeFirstMatches stores a pattern that is new to the group. It leaves out the topics that an earlier pattern matches, so a topic that
// appears just before a deploy of a wider pattern still counts as created later.
func (w *Worker) storeFirstMatches(ctx context.Context, log *claimlog.Log) error {
	if w.cfg.Pattern == nil {
		return nil
	}
	key := fmt.Sprintf("%.16x", sha256.Sum256([]byte(w.cfg.Pattern.String())))
	if log.Hint(firstPatternScope, key) != "" {
		return nil
	}
	offsets, err := w.offsetsBeforeJoin(ctx)
	if err != nil {
		return err
	}
	// The matches and the offsets are older than this Sync. So if one of them is newer than another member's start, its pattern is seen.
	if err := log.Sync(ctx); err != nil {
		return err
	}
	patterns, err := w.storedPatterns(ctx, log)
	if err != nil {
		return err
	}
	var hints []hint.Hint
	for name, topic := range *w.matches.Load() {
		if log.Hint(firstStartScope, name) != "" || patterns.match(name) {
			continue
		}
		first, err := firstStartHint(name, topic.ID, int(topic.Partitions), offsets)
		if err != nil {
			return err
		}
		hints = append(hints, first)
	}
	if err := log.PutHints(ctx, hints); err != nil {
		return err
	}
	if err := log.PutHint(ctx, hint.Hint{Scope: firstPatternScope, Key: key, Value: sinkctl.EncodePattern(w.cfg.Pattern), TTL: firstStartTTL}); err != nil {
		return err
	}
	return log.Sync(ctx) // isAdded reads the hints from memory.
}

type groupOffsets = map[txnclient.TopicPartition]txnclient.GroupOffset

// offsetsBeforeJoin reads the group's offsets without a proof of the coordinator, which only a member can get.
func (w *Worker) offsetsBeforeJoin(ctx context.Context) (offsets groupOffsets, _ error) {
	isTransient := func(err error) bool { return txnclient.Classify(err) == txnclient.Transient }
	err := retry.While(ctx, txnclient.Backoff(), isTransient, func() (err error) {
		offsets, err = w.client.FetchOffsets(ctx, w.client.Kgo, false)
		if errors.Is(err, kerr.GroupIDNotFound) { // Some brokers answer so for a new group.
			return nil
		}
		return err
	})
	return offsets, err
}

type patternList []*kafkaname.Pattern

func (l patternList) match(topic string) bool {
	return slices.ContainsFunc(l, func(p *kafkaname.Pattern) bool { return p.Matches(topic) })
}

// storedPatterns returns the patterns with which the group has ever started.
func (w *Worker) storedPatterns(ctx context.Context, log hint.Store) (patterns patternList, _ error) {
	values, err := log.Hints(ctx, firstPatternScope)
	for _, value := range values {
		if p := sinkctl.DecodePattern(value, w.cfg.Group); p != nil {
			patterns = append(patterns, p)
		}
	}
	return patterns, err
}

// firstStartHint returns the topicAtFirstStart of a topic. If earlier workers have committed offsets in it, those show how many
// partitions it had for them.
func firstStartHint(topic string, id [16]byte, partitions int, offsets groupOffsets) (hint.Hint, error) {
	started := 0
	for at, offset := range offsets {
		switch {
		case at.Topic != topic:
		case offset.Err != nil:
			return hint.Hint{}, offset.Err
		case offset.Offset >= 0 && !sinkctl.IsForeignOffset(offset.Metadata, id):
			started = max(started, int(at.Partition)+1)
		}
	}
	first := topicAtFirstStart{Version: firstStartVersion, ID: formatTopicID(id), Partitions: cmp.Or(started, partitions)}
	value, _ := json.Marshal(first) // strings and numbers always encode
	return hint.Hint{Scope: firstStartScope, Key: topic, Value: string(value), TTL: firstStartTTL}, nil
}
