package runlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// kafkaLocks opens the locks of runs on Kafka.
type kafkaLocks struct{ *backend.Kafka }

// lockGroup returns the group in which run takes a lock.
func (b kafkaLocks) lockGroup(r Request) string {
	if r.Queue {
		return b.Env.Group
	}
	return kafkaname.Run(b.Env.Group, r.Resource)
}

func (b kafkaLocks) lock(ctx context.Context, r Request) (ownership.Ownership, error) {
	switch {
	case r.Queue:
		return b.joinQueue(ctx, b.lockConfig(r), r.Resource)
	case b.Env.Group != "":
		return b.lockBesideService(ctx, r)
	}
	return b.joinJob(ctx, r)
}

func (b kafkaLocks) lockConfig(r Request) kafka.Config {
	cfg := b.Env.KafkaConfig(b.lockGroup(r))
	cfg.Owner = r.Owner
	cfg.Hooks = r.Hooks
	cfg.SessionFile = r.SessionFile
	return cfg
}

// joinJob joins the resource's own group.
func (b kafkaLocks) joinJob(ctx context.Context, r Request) (jobLock, error) {
	cfg := b.lockConfig(r)
	cfg.Slots = 1
	own, err := b.join(ctx, cfg)
	return jobLock{own}, err
}

func (b kafkaLocks) joinQueue(ctx context.Context, cfg kafka.Config, resource string) (ownership.Ownership, error) {
	if err := b.checkNoSlots(ctx, cfg.Group); err != nil {
		return nil, err
	}
	if err := b.checkNoJob(ctx, resource); err != nil {
		return nil, err
	}
	own, err := b.join(ctx, cfg)
	if err != nil && ctx.Err() != nil && b.Env.Timeout > 0 { // Without --queue, the join also counts as waiting.
		return nil, console.WithStatus(console.ExitNotAcquired, fmt.Errorf("%q was not acquired, because no session opened within --timeout: %w", resource, err))
	}
	return own, err
}

// join creates the missing topics and starts a member.
func (b kafkaLocks) join(ctx context.Context, cfg kafka.Config) (*kafka.Ownership, error) {
	if err := b.CreateTopics(ctx, cfg); err != nil {
		return nil, err
	}
	// Brokers learn of new topics one after another.
	for backoff := (retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}); ; {
		own, err := kafka.New(ctx, cfg, b.Options...)
		lagging := kerr.IsRetriable(err) || errors.Is(err, kafkaname.ErrMissingTopic)
		if !lagging || backoff.Wait(ctx) != nil {
			return own, err
		}
	}
}

// jobLock delays TryAcquire until the group has made its first assignment. Before that, even a free lock is refused.
type jobLock struct{ *kafka.Ownership }

func (l jobLock) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	for access.Of(l).MemberID() == "" {
		if err := retry.Sleep(ctx, 20*time.Millisecond); err != nil {
			return nil, fmt.Errorf("joining the group: %w", err)
		}
	}
	return l.Ownership.TryAcquire(ctx, resource)
}

// checkNoJob refuses --queue while a run without it holds the name, because that run may not have the name in the queue:
// the queue mode may not have started. This check catches a mistake but is no lock.
func (b kafkaLocks) checkNoJob(ctx context.Context, resource string) error {
	job := kafkaname.Run(b.Env.Group, resource)
	if found, err := b.Visible(ctx, kafkaname.Claims(job)); !found {
		return err
	}
	h, err := b.Holder(ctx, job, resource)
	switch {
	case backend.IsDenied(err):
		return nil
	case err != nil || h.Vacant():
		return err
	}
	return console.WithStatus(console.ExitNotAcquired, fmt.Errorf("%q is held by %s, a run without --queue; let it end, and pass --queue to every run of this name", resource, h.Owner))
}

// checkNoSlots keeps run from switching the group of a stopped service to the queue mode. The switch is permanent, so
// the service could not start again.
func (b kafkaLocks) checkNoSlots(ctx context.Context, group string) error {
	hasSlots, err := b.Visible(ctx, kafkaname.Slots(group))
	if err != nil {
		return err
	}
	described, err := b.DescribeGroup(ctx, group)
	if err != nil && !backend.IsDenied(err) { // The switch needs an ACL on the group too.
		return fmt.Errorf("describing group %s: %w", group, err)
	}
	if !hasSlots && described.ProtocolType != "consumer" {
		return nil
	}
	found, err := b.Visible(ctx, b.Env.ClaimsTopicOf(group))
	if err != nil {
		return err
	}
	if found {
		if queued, err := b.Queued(ctx, group); queued || err != nil {
			return err
		}
	}
	return fmt.Errorf("group %s is set up for Slots or Topics, and --queue needs the queue mode; choose another --group, or move its service to the queue mode first", group)
}
