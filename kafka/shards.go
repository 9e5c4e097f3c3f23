package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Shard i is partition i of the set's slots topic, and the group's assignor balances the shards. The address of a shard's
// owner is a versioned record in the claims log.
//
// For refusals, see health.go in package slotgroup. For how a move is kept short, see its shards_rebalance.go.

// Shards returns a backend for shard sets. It sends no request.
//
// Each set is the consumer group cfg.Group + "-shards-" + name, where Group defaults to "tenure". Its first
// member creates that group's slots topic, with one partition for each shard, and its claims topic. Leave
// Topics, Slots and ClaimsTopic empty. A process that only routes needs no Owner.
//
// The group balances equally and moves all surplus shards at once, so Weight, MaxShards and MaxMoves are
// refused. A set has at most 10,000 shards. [TakeOverShard] fences a shard's writes to Kafka.
func Shards(cfg Config, opts ...kgo.Opt) (shard.Backend, error) {
	cfg.Hooks = hookutil.Resolve(cfg.Hooks)
	b := shardBackend{cfg, kclient.ShareBrokers(slices.Clone(opts)), new(sync.Map)}
	sample := b.configOf("name", 1)
	sample.TopicPattern = "" // refusePattern reports it.
	sample.Owner = cmp.Or(cfg.Owner, "router")
	err := errors.Join(sample.validate(), kclient.CheckOptions(opts), cfg.refusePattern())
	if len(cfg.Topics) > 0 || cfg.Slots != 0 || cfg.ClaimsTopic != "" {
		err = errors.Join(err, ownership.Invalid("Topics, Slots or ClaimsTopic", "set", "must be empty", "each shard set has its own topics"))
	}
	if err != nil {
		return nil, fmt.Errorf("kafka.Shards: %w", err)
	}
	return b, nil
}

type shardBackend struct {
	cfg    Config
	opts   []kgo.Opt
	fences *sync.Map // From the *ownership.Tenure of each running shard to its member's *shardFence.
}

func (b shardBackend) configOf(set string, size int) Config {
	cfg := b.cfg
	cfg.Group, cfg.Topics, cfg.Slots = kafkaname.Shards(cfg.Group, set), nil, size
	return cfg.withDefaults()
}

func (b shardBackend) Settings() (ownership.Hooks, ownership.Timing) {
	return b.cfg.Hooks, b.cfg.Timing.WithDefaults()
}

func (b shardBackend) Observe(ctx context.Context, name string) (shardset.View, error) {
	o, err := observe(ctx, b.configOf(name, 0), b.opts)
	if err == nil && o.cfg.Slots == 0 {
		topic := o.cfg.slotsTopic()
		err = errors.Join(ownership.Invalid("topic "+topic, kclient.MissingTopic, "must exist", "start a member, or grant the ACL Describe on topic "+topic), o.Close(ctx))
	}
	switch {
	case isMissingTopic(err):
		return nil, shardset.Missing(err)
	case err != nil:
		return nil, err
	}
	return &shardRoutes{o}, nil
}

// Sets implements shardset.Lister.
func (b shardBackend) Sets(ctx context.Context) (names []string, _ error) {
	cfg := b.configOf("", 1)
	err := withAdmin(ctx, cfg, nil, b.opts, func(admin *kadm.Client) error {
		topics, err := admin.ListTopics(ctx)
		for topic := range topics {
			group, isSlots := kafkaname.ParseSlots(topic)
			name, isSet := strings.CutPrefix(group, cfg.Group)
			if isSlots && isSet && name != "" && topics.Has(kafkaname.Claims(group)) {
				names = append(names, name)
			}
		}
		return err
	})
	return names, err
}

func (b shardBackend) Join(ctx context.Context, spec shardset.Spec, serve shardset.Serve) (shardset.Membership, error) {
	cfg := b.configOf(spec.Name, spec.Size)
	if err := b.create(ctx, cfg, cmp.Or(validateSpec(spec), cfg.validate())); err != nil {
		return nil, err
	}
	return retryNewTopics(ctx, cfg, func() (shardset.Membership, error) {
		return b.join(ctx, cfg, spec, serve)
	})
}

func validateSpec(spec shardset.Spec) error {
	var errs []error
	atMost := func(field string, value, limit int, remedy string) {
		if value > limit {
			errs = append(errs, ownership.Invalid(field, value, fmt.Sprintf("must be at most %d on Kafka", limit), remedy+", or use Cassandra"))
		}
	}
	atMost("Size", spec.Size, maxSlots, "use fewer shards")
	atMost("Weight", spec.Weight, 1, "leave it 0")
	atMost("MaxShards", spec.MaxShards, 0, "leave it 0")
	atMost("MaxMoves", spec.MaxMoves, 0, "leave it 0")
	return errors.Join(errs...)
}

// create creates the set's topics, unless invalid is set. The slots topic stores the size, so it comes first.
func (b shardBackend) create(ctx context.Context, cfg Config, invalid error) error {
	return startWithAdmin(ctx, cfg, invalid, b.opts, func(admin *kadm.Client) error {
		detail, err := ensureSlotsTopic(ctx, admin, cfg)
		if err != nil {
			return err
		}
		if size := len(detail.Partitions); size != cfg.Slots {
			return ownership.Invalid("Size", cfg.Slots, fmt.Sprintf("must be %d, the size of the existing set", size), "use that size, or a new Name")
		}
		_, err = createOrConfirm(ctx, admin, cfg, cfg.ClaimsTopic, createClaimsTopic)
		return err
	})
}
