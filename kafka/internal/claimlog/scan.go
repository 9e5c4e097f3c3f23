package claimlog

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// maxScanned limits the resources of a log, because a Scan has all its logs in memory at once.
const maxScanned = 1000

// A Scan reads many small logs through one client, so that they share their requests.
type Scan struct {
	// Logs has the logs that were read without an error, by group. They have no client, so only their state can be used.
	Logs map[string]*Log
	// Failed has the errors of the others.
	Failed map[string]error

	cl     *kgo.Client
	admin  *kadm.Client
	stop   context.CancelFunc
	groups map[string]string // By topic, for each of Logs.
	// patience is how long the Scan waits for any record, so that one topic without a leader cannot hide the others.
	patience time.Duration
}

// StartScan prepares to read topics, which maps each topic to its group. It uses only Client and Timing of cfg.
func StartScan(ctx context.Context, cfg Config, admin *kadm.Client, topics map[string]string) (*Scan, error) {
	s := &Scan{Logs: map[string]*Log{}, Failed: map[string]error{}, admin: admin, groups: maps.Clone(topics)}
	s.patience = kclient.StepTimeout(cfg.Timing.RequestTimeout)
	details, err := admin.ListTopics(ctx, s.topics()...)
	if err != nil {
		return nil, fmt.Errorf("describing the claims topics: %w", err)
	}
	starts := s.offsets(ctx, admin.ListStartOffsets)
	partitions := map[string]map[int32]kgo.Offset{}
	for topic, start := range starts {
		id := details[topic].ID
		log := newLog(topic)
		log.state = newLogState(hex.EncodeToString(id[:]))
		log.next = start
		s.Logs[s.groups[topic]] = log
		partitions[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().At(start)}
	}
	running, stop := context.WithCancel(context.Background())
	s.stop = stop
	options := append(clientOptions(cfg), kgo.ConsumePartitions(partitions), kgo.WithContext(running), kclient.LogWarningsOnly(cfg.Client))
	if s.cl, err = kclient.New(cfg.Timing.RequestTimeout, cfg.Client, options...); err != nil {
		stop()
		return nil, err
	}
	return s, nil
}

// Close waits for no broker.
func (s *Scan) Close() {
	s.stop()
	s.cl.Close()
}

func (s *Scan) topics() []string { return slices.Collect(maps.Keys(s.groups)) }

func (s *Scan) fail(topic string, err error) {
	group, ok := s.groups[topic]
	if !ok {
		return
	}
	s.Failed[group] = err
	delete(s.Logs, group)
	delete(s.groups, topic)
	if s.cl != nil {
		s.cl.PauseFetchTopics(topic)
	}
}

// offsets returns an offset for each topic, and fails the topics that have none.
func (s *Scan) offsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error)) map[string]int64 {
	offsets := map[string]int64{}
	if len(s.groups) == 0 { // kadm would list all topics.
		return offsets
	}
	listed, err := list(ctx, s.topics()...)
	for topic := range s.groups {
		offset, found := listed.Lookup(topic, 0)
		if found && offset.Err == nil {
			offsets[topic] = offset.Offset
			continue
		}
		s.fail(topic, fmt.Errorf("listing the offsets of topic %s: %w", topic, cmp.Or(offset.Err, err, error(kerr.UnknownTopicOrPartition))))
	}
	return offsets
}

// Sync reads every record that was in the logs at the time of the call.
func (s *Scan) Sync(ctx context.Context) {
	ends := s.offsets(ctx, s.admin.ListEndOffsets)
	isDone := func(topic string, end int64) bool {
		log := s.Logs[s.groups[topic]]
		return log == nil || log.next >= end
	}
	deadline := time.Now().Add(s.patience)
	for maps.DeleteFunc(ends, isDone); len(ends) > 0; maps.DeleteFunc(ends, isDone) {
		polling, cancel := context.WithDeadlineCause(ctx, deadline, errors.New("the broker sends no records"))
		fetches := s.cl.PollFetches(polling)
		expired := context.Cause(polling)
		cancel()
		progress := false
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			_, awaited := ends[p.Topic]
			progress = progress || awaited && len(p.Records) > 0
			if err := s.apply(p); err != nil {
				s.fail(p.Topic, err)
			}
		})
		if progress {
			deadline = time.Now().Add(s.patience)
		} else if expired != nil {
			for topic := range ends {
				s.fail(topic, fmt.Errorf("reading topic %s: %w", topic, expired))
			}
		}
	}
}

func (s *Scan) apply(p kgo.FetchTopicPartition) error {
	group := s.groups[p.Topic]
	log := s.Logs[group]
	if log == nil {
		return nil
	}
	if kclient.FetchFailure(p.FetchPartition) != nil {
		return fmt.Errorf("reading topic %s: %w", p.Topic, kclient.WithACL(p.Err, "Read on topic "+p.Topic))
	}
	for _, r := range p.Records {
		if _, err := log.apply(r); err != nil {
			return err
		}
	}
	switch {
	case len(p.Records) > 0 && log.lastValid < 0, log.state.group != "" && log.state.group != group: // A log starts with its header.
		return groupscan.ErrForeign
	case log.state.queueReady || len(log.state.resources) > maxScanned:
		return groupscan.ErrNeedsObserver
	}
	return nil
}
