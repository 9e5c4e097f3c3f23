// Package checkpoint stores the checkpoints of a group in a compacted topic with one partition.
//
// All Writers of a Fence share one cache of the topic. A read follows three rules:
//
//  1. The caller commits a barrier, and the cache is read up to it; see package changelog.
//  2. The barrier must come after all that was cached before it. Otherwise the log was truncated.
//  3. After the read, the topic must have the id and the start offset that it had when the cache was empty. Otherwise the cache
//     may have missed a record.
//
// If rule 2 or 3 fails, the read starts again with an empty cache.
package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Config describes a group's topic.
type Config struct {
	Name string
	// Ensure creates the topic if it is missing, and checks its settings. opts are the user's.
	Ensure func(ctx context.Context, opts []kgo.Opt) error
}

// Topic is safe for concurrent use. It has no connection or goroutine until its first use.
type Topic struct {
	cfg    Config
	at     txnclient.TopicPartition
	client *txnclient.Client
	opts   []kgo.Opt

	opening ctxutil.Mutex
	reader  *changelog.Reader // Set once, under opening.
	current atomic.Pointer[cache]
}

// identity changes when records are removed other than by compaction.
type identity struct {
	cluster string
	topicID [16]byte
	start   int64
}

// NewTopic sends no request. Close the Topic before client.
func NewTopic(cfg Config, client *txnclient.Client, opts []kgo.Opt) *Topic {
	return &Topic{cfg: cfg, at: txnclient.TopicPartition{Topic: cfg.Name}, client: client, opts: opts, opening: make(ctxutil.Mutex, 1)}
}

// Close requires that all calls have returned.
func (t *Topic) Close() {
	if t.reader != nil {
		t.reader.Close()
	}
}

// Name returns the topic's name.
func (t *Topic) Name() string { return t.at.Topic }

// Prepare creates and checks the topic at its first use, and after Forget. It adds the cluster to the result of Record.
func (t *Topic) Prepare(ctx context.Context, caller Caller, record *kgo.Record) error {
	return caller.retry(ctx, func() error {
		c, err := t.open(ctx)
		if err == nil {
			changelog.Origin{Cluster: c.identity.cluster}.Set(record)
		}
		return err
	})
}

// Forget drops the cache if the error of a write may mean that the topic was deleted.
func (t *Topic) Forget(err error) {
	if mayBeDeleted(err) {
		t.current.Store(nil)
	}
}

func mayBeDeleted(err error) bool {
	invalid, _ := errors.AsType[*ownership.InvalidError](err)
	return invalid != nil && invalid.Field == "topic" && errors.Is(err, ownership.ErrRecoverable)
}

func (t *Topic) open(ctx context.Context) (_ *cache, err error) {
	if err := t.opening.Lock(ctx); err != nil {
		return nil, err
	}
	defer t.opening.Unlock()
	if c := t.current.Load(); c != nil {
		return c, nil
	}
	if err := t.cfg.Ensure(ctx, t.opts); err != nil {
		return nil, err
	}
	t.client.History.Saw(t.at.Topic, 1)
	if t.reader == nil {
		if t.reader, err = changelog.NewReader(t.client, t.opts); err != nil {
			return nil, err
		}
	}
	c := &cache{reading: make(ctxutil.Mutex, 1), values: map[string]entry{}}
	if c.identity, err = t.identify(ctx); err != nil {
		return nil, err
	}
	t.current.Store(c)
	return c, nil
}

// identify asks the leader, because another broker may not have heard of a recreation yet.
func (t *Topic) identify(ctx context.Context) (identity, error) {
	leader, err := t.client.Leader(ctx, t.at, txnclient.MetadataMinAge)
	if err != nil {
		return identity{}, err
	}
	start, err := t.client.LogStart(ctx, t.at)
	if err != nil {
		return identity{}, err
	}
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.at.Topic}}}
	response, err := request.RequestWith(ctx, t.client.Kgo.Broker(int(leader)))
	if err != nil {
		return identity{}, txnclient.WrapError("Metadata", err)
	}
	if len(response.Topics) != 1 {
		return identity{}, fmt.Errorf("the metadata omits topic %s", t.at.Topic)
	}
	return identity{*cmp.Or(response.ClusterID, new("")), response.Topics[0].TopicID, start}, txnclient.CodeError("Metadata", response.Topics[0].ErrorCode)
}
