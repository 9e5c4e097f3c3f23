package simulation

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
)

// readInterval is no multiple of another interval, so that the reads meet every phase of a commit.
const readInterval = 937 * ms

// A streamWorker is the program of one member of a stream.
type streamWorker struct {
	*stream
	member *member
}

func (s *stream) runMember(ctx context.Context, m *member) error {
	program := streamWorker{stream: s, member: m}
	if s.w.Service == sinkService {
		return program.runSink(ctx)
	}
	cfg := program.config()
	if err := kafka.CreateClaimsTopic(ctx, cfg.Config, m.clientOptions()...); err != nil {
		return err
	}
	worker, err := kafka.NewWorker(ctx, cfg, program.clientOptions()...)
	if err != nil {
		return err
	}
	s.w.locked(m.markStarted)
	var readers sync.WaitGroup
	defer readers.Wait()
	if s.Reads {
		reader := worker.Reader(kgo.StickyKeyPartitioner(nil))
		s.w.locked(func() { m.lookup = reader.Lookup })
		for partition := range s.w.Partitions {
			readers.Go(func() { program.read(ctx, reader, partition) })
		}
	}
	<-ctx.Done()
	return worker.Close(context.Background())
}

func (s streamWorker) config() kafka.WorkerConfig {
	cfg := kafka.WorkerConfig{Config: s.member.config("stream"), CoPartitioned: s.Join}
	if s.Pattern {
		cfg.TopicPattern = tablePattern
	} else {
		cfg.Topics = s.topics()
	}
	if s.State {
		cfg.StateTopic = "state"
		cfg.Address = s.member.address()
	}
	if s.SmallBuffers {
		cfg.MaxBuffered = 16
		cfg.MaxBufferedBytes = 1 << 20
	} else {
		cfg.MaxBatch = s.MaxBatch
	}
	if s.DeadLetters {
		cfg.DeadLetterTopic = deadLetterTopic
	}
	if s.Timers {
		cfg.OnTimer = s.expireOrder
	}
	if s.w.Service == handleService {
		cfg.Handle = s.handle
		cfg.Concurrency = s.Concurrency
	} else {
		cfg.Work = s.work
		cfg.Transactions = &kafka.FenceConfig{}
	}
	return cfg
}

func (s streamWorker) clientOptions() []kgo.Opt {
	if s.Pattern {
		return append(s.member.clientOptions(), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))
	}
	return s.member.clientOptions()
}

func outputRecords(key []byte, value string) []*kgo.Record {
	return []*kgo.Record{{Topic: outputTopic, Key: key, Value: []byte(value)}}
}

func (s streamWorker) work(ctx context.Context, p *kafka.Partition) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		var outputs []*kgo.Record
		for _, r := range batch {
			records, err := s.handle(ctx, r)
			if err != nil {
				return err
			}
			outputs = append(outputs, records...)
		}
		if _, err := p.CommitWith(context.WithoutCancel(ctx), batch[len(batch)-1], outputs...); err != nil {
			return err
		}
	}
}

func (s streamWorker) handle(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	if err := s.callDependency(ctx); err != nil {
		return nil, err
	}
	kind, _, _ := strings.Cut(string(r.Value), " ")
	switch kind {
	case badInput:
		return nil, kafka.ErrBadRecord
	case orderInput, paymentInput:
		return matchOrder(kafka.StateOf(ctx), r), nil
	}
	count := 0
	if s.State {
		state := kafka.StateOf(ctx)
		count = storedCount(state, r.Key) + 1
		state.Put(r.Key, []byte(strconv.Itoa(count)))
	}
	return outputRecords(r.Key, fmt.Sprintf("%s=%d", r.Value, count)), nil
}

// callDependency stands for a handler's call of another service.
func (s streamWorker) callDependency(ctx context.Context) error {
	if s.Cost > 0 {
		if err := retry.Sleep(ctx, s.Cost); err != nil {
			return err
		}
	}
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.member.awaitResume()
	s.member.lastWork = time.Now()
	if time.Now().Before(s.member.failsUntil) {
		return kafka.ErrRetry
	}
	return nil
}

func storedCount(state *kafka.State, key []byte) int {
	count, _ := strconv.Atoi(string(state.Get(key))) // A new key has the count 0.
	return count
}

// matchOrder accepts an order and its payment in either sequence, because they can be in different topics.
func matchOrder(state *kafka.State, r *kgo.Record) []*kgo.Record {
	if state.Get(r.Key) == nil {
		state.Put(r.Key, r.Value)
		state.SetTimer(r.Key, r.Timestamp.Add(orderTimeout))
		return nil
	}
	state.Put(r.Key, nil)
	return outputRecords(r.Key, paidOutput)
}

func (s streamWorker) expireOrder(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	s.w.locked(s.member.awaitResume)
	kafka.StateOf(ctx).Put(r.Key, nil)
	return outputRecords(r.Key, expiredOutput), nil
}

// read keeps reading one key. The reads fail while another member owns the partition.
func (s streamWorker) read(ctx context.Context, reader *kafka.Reader, partition int) {
	key := countedKey(partition, 0)
	for retry.Sleep(ctx, readInterval) == nil {
		var checkResult func(count int)
		s.w.locked(func() {
			s.member.awaitResume()
			checkResult = s.beginRead(s.member, partition, key)
		})
		var count int
		err := reader.Do(ctx, partition, func(_ context.Context, state *kafka.State) error {
			count = storedCount(state, []byte(key))
			return nil
		})
		if err == nil {
			s.w.locked(func() { checkResult(count) })
		}
	}
}
