package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// Client is an [Ownership] together with a [Fence] that has the default settings. For other settings, pass the
// Ownership field to [NewFence]. A Client is safe for concurrent use.
type Client struct {
	*Ownership
	fence       *Fence
	closeCalled atomic.Bool
}

// Open creates the claims topic if it is missing, and also the slots topic if cfg.Slots is set. It then calls [New] and
// [NewFence], and returns a Client that the caller must close. It needs the ACL Create only while a topic is missing. Many
// processes may call it at once.
//
// With Topics or Slots, Open refuses to be the first user of Tenure in a group that has consumers.
func Open(ctx context.Context, cfg Config, opts ...kgo.Opt) (*Client, error) {
	own, err := createAndOpen(ctx, cfg.withDefaults(), opts)
	if err != nil {
		return nil, fmt.Errorf("kafka.Open: %w", err)
	}
	fence, err := own.newFence(ctx, FenceConfig{}) // It checks no ACL, because many Clients only lock.
	if err != nil {
		return nil, fmt.Errorf("kafka.Open: %w", errors.Join(err, own.Close(context.WithoutCancel(ctx))))
	}
	return &Client{Ownership: own, fence: fence}, nil
}

func createAndOpen(ctx context.Context, cfg Config, opts []kgo.Opt) (own *Ownership, _ error) {
	opts = kclient.ShareBrokers(opts)
	err := withAdmin(ctx, cfg, errors.Join(cfg.refusePattern(), cfg.validate()), opts, func(admin *kadm.Client) (err error) {
		if err := outlast(ctx, cfg, opts, func() error { return checkBeforeCreation(ctx, admin, cfg, opts) }); err != nil {
			return err
		}
		own, err = retryNewTopics(ctx, cfg, func() (*Ownership, error) {
			if err := outlast(ctx, cfg, opts, func() error { return createMissingTopics(ctx, admin, cfg) }); err != nil {
				return nil, err
			}
			return open(ctx, cfg, opts)
		})
		return err
	})
	return own, err
}

func checkBeforeCreation(ctx context.Context, admin *kadm.Client, cfg Config, opts []kgo.Opt) error {
	if cfg.Slots == 0 {
		if err := checkTopicsExist(ctx, admin, cfg.Topics); err != nil {
			return err
		}
	}
	return checkNoConsumers(ctx, admin, cfg, opts)
}

// CreateTopic creates a topic for the application's records unless it exists, and waits until its partitions have leaders.
// The topic gets Config.Replicas, a majority of them as min.insync.replicas unless the brokers' policy refuses that, and
// otherwise the brokers' defaults. An existing topic is not changed.
func (c *Client) CreateTopic(ctx context.Context, topic string, partitions int) error {
	invalid := kclient.CheckTopicName("topic", topic)
	if partitions < 1 || partitions > maxSlots {
		invalid = errors.Join(invalid, ownership.Invalid("partitions", partitions, fmt.Sprintf("must be from 1 to %d", maxSlots), "use 1 for a single ordered log"))
	}
	return withAdmin(ctx, c.cfg, invalid, c.opts, func(admin *kadm.Client) error {
		spec, err := newTopicSpec(ctx, admin, c.cfg, topic, partitions)
		if err != nil {
			return err
		}
		spec.optional = []optionalSetting{majorityInSync(spec.replicas)}
		created, err := createTopic(ctx, admin, spec)
		c.history.Saw(topic, len(created.Partitions))
		return err
	})
}

// TakeOver is [Fence.TakeOver]: it fences the resource's earlier owners and returns a Writer.
func (c *Client) TakeOver(ctx context.Context, t *ownership.Tenure) (*Writer, error) {
	return c.fence.TakeOver(ctx, t)
}

// Close closes the Ownership, which waits for its work to end, and then the Fence.
func (c *Client) Close(ctx context.Context) error {
	if c == nil {
		return nil // Open failed.
	}
	// A second call can return while the work still commits, so only the first closes the Fence.
	if ctx != nil && !c.closeCalled.Swap(true) {
		defer c.fence.Close()
	}
	return c.Ownership.Close(ctx)
}
