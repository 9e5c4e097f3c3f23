package fetch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

const (
	// listInterval is the least time between two requests for the ends of one leader's partitions.
	listInterval = 100 * time.Millisecond
	// listBackoff is the pause after a request without a response, and between two searches for new leaders.
	listBackoff = 500 * time.Millisecond
)

// endLister lists the ends of the Streams that need them, and sends nothing otherwise. Each leader has its own
// request, so one that does not respond stops only its own Streams.
type endLister struct {
	f          *Fetcher
	isolation  int8
	isOutdated func(*Stream) bool
	set        func(s *Stream, end int64, sent time.Time)
	fail       func(s *Stream, sent time.Time) // Can be nil.

	wanted   wake.Signal
	failed   atomic.Bool // A partition may have another leader.
	inFlight sync.Map    // The ids of the leaders that have a request.

	mu      sync.Mutex
	streams map[*Stream]bool // Until Stream.Stop.
}

func newEndLister(f *Fetcher, isolation int8, isOutdated func(*Stream) bool, set func(*Stream, int64, time.Time)) *endLister {
	return &endLister{f: f, isolation: isolation, isOutdated: isOutdated, set: set, wanted: wake.NewSignal(), streams: map[*Stream]bool{}}
}

func (l *endLister) add(s *Stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams[s] = true
	l.wanted.Notify()
}

func (l *endLister) remove(s *Stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.streams, s)
}

func (l *endLister) run(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	var refreshed time.Time
	for ctx.Err() == nil {
		outdated := l.outdated()
		if len(outdated) == 0 {
			select {
			case <-l.wanted:
			case <-ctx.Done():
			}
			continue
		}
		if time.Since(refreshed) >= listBackoff && l.failed.Swap(false) {
			l.f.cl.ForceMetadataRefresh() // No fetch reveals the new leader of a paused partition.
			refreshed = time.Now()
		}
		sent := time.Now()
		for leader, streams := range outdated {
			if _, busy := l.inFlight.LoadOrStore(leader, true); !busy {
				requests.Go(func() {
					defer l.inFlight.Delete(leader)
					l.list(ctx, leader, streams, sent)
				})
			}
		}
		_ = retry.Sleep(ctx, listInterval)
	}
}

// outdated returns the Streams that need their end, by leader.
func (l *endLister) outdated() map[int32][]*Stream {
	l.mu.Lock()
	streams := slices.Collect(maps.Keys(l.streams))
	l.mu.Unlock()
	byLeader := map[int32][]*Stream{}
	for _, s := range streams {
		if l.isOutdated(s) {
			leader, _ := s.leader()
			byLeader[leader] = append(byLeader[leader], s)
		}
	}
	return byLeader
}

// list takes a time before the call, which the requests for all leaders share.
func (l *endLister) list(ctx context.Context, leader int32, streams []*Stream, sent time.Time) {
	ends, err := l.request(ctx, leader, streams)
	for _, s := range streams {
		if _, found := ends[s.cfg.Partition]; !found {
			l.noteFailure(s, sent)
		}
	}
	if len(ends) > 0 {
		err = l.confirm(ctx, streams, ends, sent)
	}
	if err != nil {
		_ = retry.Sleep(ctx, listBackoff)
	}
}

// confirm passes on the ends whose leader epoch is still current. If the coordinator cannot tell, the Streams remain outdated. That is
// no failure of their leader, so it adds no wait for producers.
func (l *endLister) confirm(ctx context.Context, streams []*Stream, ends map[txnclient.TopicPartition]kgo.EpochOffset, sent time.Time) error {
	topics, err := l.f.leaderEpochsSince(ctx, sent)
	if err != nil {
		return err
	}
	for _, s := range streams {
		end, found := ends[s.cfg.Partition]
		current, err := s.epochIn(topics)
		switch {
		case !found, err != nil:
		case end.Epoch < current:
			l.noteFailure(s, sent)
		default:
			l.set(s, end.Offset, sent)
		}
	}
	return nil
}

func (l *endLister) noteFailure(s *Stream, sent time.Time) {
	l.failed.Store(true)
	if l.fail != nil {
		l.fail(s, sent)
	}
}

// request returns each end with the leader epoch in which it was requested. It leaves out the partitions that fail.
func (l *endLister) request(ctx context.Context, leader int32, streams []*Stream) (map[txnclient.TopicPartition]kgo.EpochOffset, error) {
	if leader < 0 {
		return nil, nil
	}
	topics := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	epochs := make(map[txnclient.TopicPartition]int32, len(streams))
	for _, s := range streams {
		at := s.cfg.Partition
		_, epoch := s.leader()
		epochs[at] = epoch
		topics[at.Topic] = append(topics[at.Topic], kmsg.ListOffsetsRequestTopicPartition{Partition: at.Partition, CurrentLeaderEpoch: epoch, Timestamp: -1})
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = l.isolation
	for topic, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := req.RequestWith(ctx, l.f.client.Kgo.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	ends := map[txnclient.TopicPartition]kgo.EpochOffset{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				at := txnclient.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				ends[at] = kgo.EpochOffset{Epoch: epochs[at], Offset: p.Offset}
			}
		}
	}
	return ends, nil
}

// leader returns the client's leader of the partition, or -1, and the newest known epoch, which a deposed leader refuses.
func (s *Stream) leader() (id, epoch int32) {
	at := s.cfg.Partition
	id, epoch, _ = s.f.cl.PartitionLeader(at.Topic, at.Partition)
	if topics := s.f.latest.Load(); topics != nil {
		if latest, found := (*topics)[at.Topic].leaderEpochs[at.Partition]; found {
			epoch = max(epoch, latest)
		}
	}
	return id, epoch
}
