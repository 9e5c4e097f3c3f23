package claimlog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// Config describes the log to open.
type Config struct {
	Topic, Group string
	Timing       ownership.Timing
	Client       []kgo.Opt
	// ReadOnly keeps Open and Sync from appending.
	ReadOnly bool
	// Queue opens the log for the queue mode. Otherwise a log in that mode can be opened only with ReadOnly.
	Queue bool
	// Floor is below every token that the opened log grants.
	Floor ownership.Token
	// CheckTopic validates the topic and returns its id.
	CheckTopic func(context.Context, *kadm.Client) (id string, err error)
	// OnChange, if set, receives every record in order. It must not block.
	OnChange func(Change)
}

// clientOptions override the user's options.
func clientOptions(cfg Config) []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{cfg.Topic: {0: kgo.NewOffset().AtStart()}}),
		// An out-of-range offset means data loss and must not reset the position.
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.KeepControlRecords(),       // They occupy offsets.
		kgo.KeepRetryableFetchErrors(), // They are the first sign of a deleted topic.
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
		kgo.AlwaysRetryEOF(),
		kclient.QuickRetries(),
		kgo.Rack(""), // Fetch from the leader; followers lag.
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// Without this, an append to a frozen leader ignores its context.
		kgo.AllowIdempotentProduceCancellation(),
		// ProduceSync ends the linger, which therefore only keeps its records in one request.
		kgo.ProducerLinger(time.Millisecond),
		kgo.FetchMaxWait(time.Second), // A longer wait detects a deleted topic late.
		// An append to a frozen leader blocks later appends until it times out.
		kgo.ProduceRequestTimeout(max(cfg.Timing.RequestTimeout, 100*time.Millisecond)),
		kgo.MetadataMinAge(250 * time.Millisecond), // Find a new leader quickly.
		// A process can have all its connections to one broker, and then sees no error while the others move to new addresses.
		// It must know one of those addresses before its own broker moves.
		kgo.MetadataMaxAge(10 * time.Second),
	}
}

// newLog returns a Log without a client and a state.
func newLog(topic string) *Log {
	return &Log{
		topic: topic, Done: make(chan struct{}), changed: make(chan struct{}), waiting: map[string]chan ownership.Token{},
		queues: newQueueState(), lastValid: -1, hints: map[string]storedHint{}, jobs: map[string]*jobState{},
	}
}

// Open checks the topic, reads it to its end and makes sure that new tokens exceed cfg.Floor. ctx bounds
// only these steps.
func Open(ctx context.Context, cfg Config) (*Log, error) {
	running, stop := context.WithCancelCause(context.Background())
	connect := func(ctx context.Context) (*kgo.Client, error) {
		return kclient.New(cfg.Timing.RequestTimeout, cfg.Client, append(clientOptions(cfg), kgo.WithContext(ctx), kclient.LogWarningsOnly(cfg.Client))...)
	}
	cl, err := connect(running)
	if err != nil {
		stop(nil)
		return nil, err
	}
	l := newLog(cfg.Topic)
	l.connect = connect
	l.appendTimeout = kclient.StepTimeout(cfg.Timing.RequestTimeout)
	l.batches.send = l.sendBatch
	l.cl = cl
	l.admin = kadm.NewClient(cl)
	l.highest = cfg.Floor
	l.readOnly = cfg.ReadOnly
	if !cfg.Queue && !cfg.ReadOnly {
		l.forSlots = cfg.Group
	}
	if l.TopicID, err = cfg.CheckTopic(ctx, l.admin); err != nil {
		stop(nil)
		cl.Close()
		return nil, err
	}
	l.state = newLogState(l.TopicID)
	l.stop = stop
	go l.readLoop(running, cfg.OnChange)
	if err := l.catchUp(ctx, cfg); err != nil {
		l.Close()
		return nil, fmt.Errorf("opening the claims log %s: %w", l.topic, err)
	}
	return l, nil
}

// catchUp reads to the end of the log and writes the header if it is missing.
func (l *Log) catchUp(ctx context.Context, cfg Config) error {
	// Reads fail while a dead broker is still the leader. The cluster replaces it within one TTL.
	for until := time.Now().Add(cfg.Timing.TTL); ; {
		err := l.Sync(ctx)
		if err == nil {
			err = l.checkPinnedID(ctx)
		}
		if err == nil {
			break
		}
		if Permanent(err) || time.Now().After(until) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
	return l.writeHeader(ctx, cfg)
}

// checkPinnedID is for a reader that has started. kgo pinned the topic id some time after CheckTopic. If the id is unchanged, it
// pinned that one.
func (l *Log) checkPinnedID(ctx context.Context) error {
	_, id, err := kclient.DescribeTopic(ctx, l.admin, l.topic)
	if kclient.IsUnanswered(err) || err == nil && id == l.TopicID {
		return err
	}
	return errors.Join(fmt.Errorf("%w: the topic's id was %s and is %s", ErrLogInvalid, l.TopicID, id), err)
}

// writeHeader makes sure that the log names its group and has a base above every known token.
func (l *Log) writeHeader(ctx context.Context, cfg Config) error {
	for {
		l.mu.Lock()
		group, base, need, enough := l.state.group, l.state.base, l.highest, l.state.base > 0 && (l.highest == 0 || l.state.nextTokenExceeds(l.highest))
		l.mu.Unlock()
		if group != "" && group != cfg.Group {
			return ownership.Invalid("ClaimsTopic", l.topic, fmt.Sprintf("must belong to Group %q, but holds the claims of group %q", cfg.Group, group),
				"choose another topic; groups that share one end each other's tenures")
		}
		var missing []Record
		if group == "" {
			missing = append(missing, Record{Kind: kindGroup, topic: l.TopicID, group: cfg.Group, nonce: newNonce()})
		}
		if !enough {
			value := int64(need)
			if base == 0 {
				value = max(value, time.Now().UnixMicro())
			}
			if value > MaxBase {
				return fmt.Errorf("no token is left above %d: a base must be at most %d", value, int64(MaxBase))
			}
			missing = append(missing, Record{Kind: kindBase, topic: l.TopicID, Base: value, nonce: baseNonce(need)})
		}
		if len(missing) == 0 || l.readOnly {
			return nil
		}
		// The next iteration resolves an unknown outcome by reading. Duplicates are harmless.
		rctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(cfg.Timing.RequestTimeout))
		err := l.Publish(rctx, missing...)
		cancel()
		if Permanent(err) {
			return err
		}
		if err != nil {
			_ = retry.Sleep(ctx, 100*time.Millisecond)
		}
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}
