package kafka

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
)

// CreateClaimsTopic creates the claims topic of cfg, if it is not there, and then
// checks it as [Check] does. Any number of processes may do so at once. Of cfg it
// looks at Group, Topics, ClaimsTopic, Replicas, AllowSingleReplica and TokenFloor.
// opts say how to reach the brokers.
//
// The topic has one partition, is compacted, accepts a write once a majority of
// its replicas has it, and elects no leader that lacks some.
func CreateClaimsTopic(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	cfg = cfg.withDefaults()
	err := withAdmin(ctx, cfg, cfg.validateClaims(), opts, func(admin *kadm.Client) error {
		settings := map[string]string{cleanupPolicy: "compact", uncleanEnabled: "false", minInSync: strconv.Itoa(inSync(cfg.Replicas))}
		detail, err := createTopic(ctx, admin, cfg.ClaimsTopic, 1, cfg.Replicas, settings)
		if err != nil {
			return err
		}
		var r Report
		err = r.inspectClaimsConfig(ctx, admin, cfg, detail)
		return errors.Join(err, r.Err())
	})
	if err != nil {
		return fmt.Errorf("kafka.CreateClaimsTopic: %w", err)
	}
	return nil
}

// CreateSlotsTopic creates the slots topic of cfg, if it is not there, and checks
// that it has Config.Slots partitions. Any number of processes may do so at once. Of
// cfg it looks at Group, Slots, Topics, Replicas and AllowSingleReplica, beside what
// CreateClaimsTopic does. opts say how to reach the brokers.
func CreateSlotsTopic(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	cfg = cfg.withDefaults()
	faults := cfg.validateClaims()
	if cfg.Slots < 1 {
		faults = errors.Join(faults, ownership.Invalid("Slots", cfg.Slots, "must be positive", "set it, and leave Topics empty"))
	} else {
		faults = errors.Join(faults, cfg.validateSlots())
	}
	err := withAdmin(ctx, cfg, faults, opts, func(admin *kadm.Client) error {
		detail, err := createTopic(ctx, admin, cfg.slotsTopic(), cfg.Slots, cfg.Replicas, nil)
		if err != nil {
			return err
		}
		var r Report
		err = r.checkOwnedTopics(cfg, kadm.TopicDetails{detail.Topic: detail})
		return errors.Join(err, r.Err())
	})
	if err != nil {
		return fmt.Errorf("kafka.CreateSlotsTopic: %w", err)
	}
	return nil
}

// withAdmin runs do on a client of opts, unless there are faults already.
func withAdmin(ctx context.Context, cfg Config, faults error, opts []kgo.Opt, do func(*kadm.Client) error) error {
	if ctx == nil {
		faults = errors.Join(faults, ownership.Invalid("ctx", "nil", "must not be nil", "pass context.Background() if there is no other"))
	}
	if err := errors.Join(faults, checkOptions(opts)); err != nil {
		return err
	}
	cl, err := newClient(cfg.Timing.RequestTimeout, opts)
	if err != nil {
		return err
	}
	defer cl.Close()
	err = do(kadm.NewClient(cl))
	var dial *net.OpError
	if errors.As(err, &dial) && dial.Op == "dial" || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("%w; check that Kafka is up and the seed brokers are right", err)
	}
	return err
}

// inSync is the min.insync.replicas of a topic with so many replicas: a majority,
// so that any one of three can be down. Of two, which are for development, one can.
func inSync(replicas int) int { return min(replicas/2+1, max(1, replicas-1)) }

// createTopic creates a topic, or finds that somebody else has, and waits until a
// broker shows it with leaders. Others may not know of it yet.
func createTopic(ctx context.Context, admin *kadm.Client, topic string, partitions, replicas int, configs map[string]string) (detail kadm.TopicDetail, err error) {
	settings := map[string]*string{}
	for k, v := range configs {
		settings[k] = &v
	}
	_, err = admin.CreateTopic(ctx, int32(partitions), int16(replicas), settings, topic)
	switch {
	case err == nil || errors.Is(err, kerr.TopicAlreadyExists):
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return detail, ownership.Invalid("Replicas", replicas, "must be at most the number of brokers", "add brokers, or, for development, set Replicas lower, and AllowSingleReplica in the Config of every process")
	default:
		// Not created, or created and the answer lost: to look tells.
		if _, _, look := describe(ctx, admin, topic); look != nil {
			return detail, fmt.Errorf("creating the topic %s: %w", topic, explain(err))
		}
	}
	for {
		detail, _, err = describe(ctx, admin, topic)
		led := err == nil
		for _, p := range detail.Partitions {
			led = led && p.Leader >= 0
		}
		if led {
			return detail, nil
		}
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !kerr.IsRetriable(err) {
			return detail, err
		}
		if cause := pause(ctx, 50*time.Millisecond); cause != nil {
			return detail, fmt.Errorf("waiting for a leader of the topic %s: %w", topic, errors.Join(cause, err))
		}
	}
}

// describe returns what the brokers say of a topic, and its id. An unknown topic is
// an error, kerr.UnknownTopicOrPartition.
func describe(ctx context.Context, admin *kadm.Client, topic string) (detail kadm.TopicDetail, id string, err error) {
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err == nil {
		detail = topics[topic]
		err = detail.Err
		if err == nil && len(detail.Partitions) == 0 {
			err = kerr.UnknownTopicOrPartition
		}
	}
	if err != nil {
		return detail, "", fmt.Errorf("looking at the topic %s: %w", topic, explain(err))
	}
	return detail, hex.EncodeToString(detail.ID[:]), nil
}

// explain adds what to do to an error of the brokers or the client.
func explain(err error) error {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("%w; permit the user to read, write and describe the topic, and to describe its configuration (and CreateClaimsTopic to create it)", err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%w; permit the user to describe the cluster's configuration, and, before Kafka 3.0, to write idempotently", err)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return fmt.Errorf("%w; permit the user to read the group", err)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		return fmt.Errorf("%w; stop the group's other consumers first, which do not use Tenure", err)
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("%w; check user and password", err)
	case errors.Is(err, kerr.UnsupportedVersion):
		return fmt.Errorf("%w; the brokers are too old", err)
	}
	return err
}

// pause waits for d, and returns the cause if ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
