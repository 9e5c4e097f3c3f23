package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// CreateClaimsTopic creates the claims topic unless it exists, and then checks it like [Inspect]. It is safe to call from many
// processes at once. It needs only the Group or ClaimsTopic, Replicas and AllowSingleReplica of cfg. An existing topic is not
// changed.
//
// The topic has one compacted partition, a majority as min.insync.replicas, and no unclean leader election. It also gets segments
// of 16 MiB or an hour. A setting that the brokers' policy refuses is left out, except for the compaction.
//
// [Open], [NewWorker] and the sinks create this topic if it is missing. Call CreateClaimsTopic before [New], in a separate setup
// step, or before Workers replace the other consumers of their group.
func CreateClaimsTopic(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	if err := ensureClaimsTopic(ctx, cfg.withDefaults(), opts); err != nil {
		return fmt.Errorf("kafka.CreateClaimsTopic: %w", err)
	}
	return nil
}

// createFirstClaimsTopic creates the claims topic for a Worker. It refuses a missing topic of the application, and a group that has members.
func createFirstClaimsTopic(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	err := startWithAdmin(ctx, cfg, nil, opts, func(admin *kadm.Client) error {
		if err := checkTopicsExist(ctx, admin, cfg.Topics); err != nil {
			return err
		}
		return checkNoMembers(ctx, admin, cfg, opts)
	})
	if err != nil {
		return err
	}
	return ensureClaimsTopic(ctx, cfg, opts)
}

// ensureClaimsTopic creates the claims topic unless it exists, checks it, and waits until the brokers know it.
func ensureClaimsTopic(ctx context.Context, cfg Config, opts []kgo.Opt) error {
	err := startWithAdmin(ctx, cfg, cfg.validateClaims(), opts, func(admin *kadm.Client) error {
		detail, err := createOrConfirm(ctx, admin, cfg, cfg.ClaimsTopic, createClaimsTopic)
		if err != nil {
			return err
		}
		var r Report
		err = r.inspectClaimsConfig(ctx, admin, cfg, detail)
		return errors.Join(err, r.Err())
	})
	if err != nil {
		return err
	}
	kclient.AwaitPropagation(ctx, cfg.Timing.RequestTimeout, opts, cfg.ClaimsTopic, cfg.Hooks)
	return nil
}

type topicCreator func(context.Context, *kadm.Client, Config) (kadm.TopicDetail, error)

// createOrConfirm also asks the controller for a topic that a broker lists, because it may just have been deleted. But it does not wait
// long then, because a broker that is cut off from the controller holds the request.
func createOrConfirm(ctx context.Context, admin *kadm.Client, cfg Config, topic string, create topicCreator) (kadm.TopicDetail, error) {
	listed, _, err := kclient.DescribeTopic(ctx, admin, topic)
	if kclient.IsUnanswered(err) {
		return listed, err
	}
	if err != nil || needsCreation(listed, nil) {
		return create(ctx, admin, cfg)
	}
	confirming, cancel := context.WithTimeout(ctx, cfg.adminTimeout())
	defer cancel()
	detail, err := create(confirming, admin, cfg)
	if err != nil && confirming.Err() != nil {
		return listed, context.Cause(ctx)
	}
	return detail, err
}

func createClaimsTopic(ctx context.Context, admin *kadm.Client, cfg Config) (kadm.TopicDetail, error) {
	spec, err := newTopicSpec(ctx, admin, cfg, cfg.ClaimsTopic, 1)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	created, err := createCompactedTopic(ctx, admin, spec, optionalLimits(compacted.ClaimsLimits(cfg.queueMode())))
	if err != nil || created.refusal == nil {
		return created.TopicDetail, err
	}
	var r Report // Later checks cannot say why a setting is missing.
	if r.inspectClaimsConfig(ctx, admin, cfg, created.TopicDetail) == nil && r.Err() != nil {
		err = fmt.Errorf("%w\nthe topic was created without the settings that the brokers refused: %w", r.Err(), created.refusal)
	}
	return created.TopicDetail, err
}

func newTopicSpec(ctx context.Context, admin *kadm.Client, cfg Config, topic string, partitions int) (topicSpec, error) {
	replicas, err := replicationFactor(ctx, admin, cfg, topic)
	return topicSpec{name: topic, partitions: partitions, replicas: replicas}, err
}

func majorityInSync(replicas int) optionalSetting {
	return optional(minInSync, strconv.Itoa(minInSyncFor(replicas)))
}

// replicationFactor returns the number of replicas for a new topic. It asks the controller, because a list of the brokers
// would omit those that are down.
func replicationFactor(ctx context.Context, admin *kadm.Client, cfg Config, topic string) (int, error) {
	if !cfg.fitReplicas {
		return cfg.Replicas, nil
	}
	responses, err := admin.ValidateCreateTopics(ctx, 1, int16(cfg.Replicas), nil, topic)
	if kclient.IsUnanswered(err) { // The creation reports other errors.
		return 0, fmt.Errorf("creating the topic %s: %w", topic, err)
	}
	if errors.Is(responses[topic].Err, kerr.InvalidReplicationFactor) {
		return 1, nil
	}
	if errors.Is(responses[topic].Err, kerr.TopicAuthorizationFailed) { // The number is only for the command in the error.
		if brokers, err := admin.ListBrokers(ctx); err == nil && len(brokers) < cfg.Replicas {
			return 1, nil
		}
	}
	return cfg.Replicas, nil
}

// CreateSlotsTopic creates the slots topic unless it exists, and checks that it has Config.Slots
// partitions. It is safe to call from many processes at once.
//
// [Open] creates this topic itself, but [New] does not.
func CreateSlotsTopic(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	cfg = cfg.withDefaults()
	errs := cfg.validateClaims()
	if cfg.Slots < 1 {
		errs = errors.Join(errs, ownership.Invalid("Slots", cfg.Slots, "must be positive", "set it, and leave Topics empty"))
	} else {
		errs = errors.Join(errs, cfg.validateSlots())
	}
	err := startWithAdmin(ctx, cfg, errs, opts, func(admin *kadm.Client) error {
		detail, err := createOrConfirm(ctx, admin, cfg, cfg.slotsTopic(), createSlotsTopic)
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
	kclient.AwaitPropagation(ctx, cfg.Timing.RequestTimeout, opts, cfg.slotsTopic(), cfg.Hooks)
	return nil
}

func createSlotsTopic(ctx context.Context, admin *kadm.Client, cfg Config) (kadm.TopicDetail, error) {
	spec, err := newTopicSpec(ctx, admin, cfg, cfg.slotsTopic(), cfg.Slots)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	created, err := createTopic(ctx, admin, spec)
	return created.TopicDetail, err
}

// checkTopicsExist refuses a missing topic of the application.
func checkTopicsExist(ctx context.Context, admin *kadm.Client, topics []string) error {
	for _, topic := range topics {
		_, _, err := kclient.DescribeTopic(ctx, admin, topic)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return ownership.Invalid("topic "+topic, kclient.MissingTopic, "must exist", "create it, or correct Config.Topics")
		}
		if err != nil && !kerr.IsRetriable(err) {
			return err
		}
	}
	return nil
}

// ensureSlotsTopic describes the slots topic, and creates it if it is missing.
func ensureSlotsTopic(ctx context.Context, admin *kadm.Client, cfg Config) (kadm.TopicDetail, error) {
	detail, _, err := kclient.DescribeTopic(ctx, admin, cfg.slotsTopic())
	if needsCreation(detail, err) {
		return createSlotsTopic(ctx, admin, cfg)
	}
	return detail, err
}

// createMissingTopics creates the claims topic and, with Slots, the slots topic, unless they exist.
func createMissingTopics(ctx context.Context, admin *kadm.Client, cfg Config) error {
	if cfg.Slots > 0 {
		if _, err := ensureSlotsTopic(ctx, admin, cfg); err != nil {
			return err
		}
	}
	detail, _, err := kclient.DescribeTopic(ctx, admin, cfg.ClaimsTopic)
	if needsCreation(detail, err) {
		_, err = createClaimsTopic(ctx, admin, cfg)
	}
	return err
}

// needsCreation reports whether a described topic is missing, or may still be growing to its size.
func needsCreation(detail kadm.TopicDetail, err error) bool {
	return kerr.IsRetriable(err) || len(detail.Partitions) == maxCreatePartitions
}

// isMissingTopic is also true of a new topic, because brokers learn of it one after another.
func isMissingTopic(err error) bool {
	invalid, _ := errors.AsType[*ownership.InvalidError](err)
	return errors.Is(err, kerr.UnknownTopicOrPartition) || invalid != nil && invalid.Value == kclient.MissingTopic
}

// isNotHosted reports whether a broker may still have to create its replica of a new topic.
func isNotHosted(err error) bool {
	missing := isMissingTopic(err) || errors.Is(err, claimlog.ErrDeleted)
	return missing || errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.NotLeaderForPartition)
}

// needsClaimsTopic reports whether a start has failed because the claims topic is missing, or because another process may just have
// created it. A missing topic of the application has an error of its own.
func needsClaimsTopic(err error) bool {
	causes := []error{
		errNoClaimsTopic, claimlog.ErrDeleted,
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.NotLeaderForPartition, kerr.LeaderNotAvailable,
	}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// retryNewTopics repeats start while a broker does not host the group's topics yet. It retries other transient errors for one
// TTL.
func retryNewTopics[T any](ctx context.Context, cfg Config, start func() (T, error)) (T, error) {
	began := time.Now()
	wait := hookutil.BeginWait(cfg.Hooks, cfg.Group, cfg.Timing.RequestTimeout)
	for backoff := txnclient.Backoff(); ; {
		started, err := start()
		elapsed := time.Since(began)
		notHosted := isNotHosted(err) && elapsed < max(kclient.PropagationTimeout, cfg.Timing.TTL)
		transient := kerr.IsRetriable(err) && elapsed < cfg.Timing.TTL
		if !notHosted && !transient || backoff.Wait(ctx) != nil {
			wait.End(err)
			return started, err
		}
		if errors.Is(err, ownership.ErrInvalid) { // Its remedy is to create the topic, which has been done.
			err = kerr.UnknownTopicOrPartition
		}
		wait.Continue(fmt.Errorf("waiting for the brokers to serve the group's topics: %w", err))
	}
}

// withAdmin runs do with an admin client, unless errs is set or the arguments are invalid.
func withAdmin(ctx context.Context, cfg Config, errs error, opts []kgo.Opt, do func(*kadm.Client) error) error {
	if ctx == nil {
		errs = errors.Join(errs, ctxutil.ErrNil)
	}
	if err := errors.Join(errs, kclient.CheckOptions(opts)); err != nil {
		return err
	}
	opts = kclient.ShareBrokers(opts)
	// kadm caches metadata, and by default would report a new topic as missing for another five seconds.
	cl, err := kclient.New(cfg.adminTimeout(), opts, kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	return explainStart(do(kadm.NewClient(cl)), opts)
}

// startWithAdmin is withAdmin for a step of a start, which must be safe to repeat.
func startWithAdmin(ctx context.Context, cfg Config, errs error, opts []kgo.Opt, do func(*kadm.Client) error) error {
	opts = kclient.ShareBrokers(opts)
	return withAdmin(ctx, cfg, errs, opts, func(admin *kadm.Client) error {
		return outlast(ctx, cfg, opts, func() error { return do(admin) })
	})
}

// outlast lets a step of a start survive the outages that a tenure would survive. opts share their brokers.
func outlast(ctx context.Context, cfg Config, opts []kgo.Opt, step func() error) error {
	wait := hookutil.BeginWait(cfg.Hooks, cfg.Group, cfg.Timing.RequestTimeout)
	err := kclient.Outlast(ctx, cfg.Timing.TTL, opts, wait.Continue, step)
	wait.End(err)
	return err
}

// explainStart adds the remedy for a failed connection.
func explainStart(err error, opts []kgo.Opt) error {
	if kclient.IsRefused(err, opts) {
		return kclient.Explain(err, opts)
	}
	var dial *net.OpError
	switch cause := kclient.FirstFailure(err); {
	case errors.As(cause, &dial) && dial.Op == "dial", errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w; check that Kafka is up, the seed brokers are right, and DNS answers", kclient.Explain(err, opts))
	case errors.Is(cause, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w; the broker accepts connections, so check its load and its logins, or raise kgo.RequestTimeoutOverhead", err)
	}
	return err
}

// checkTimeout bounds a check without which a start can continue.
func (c Config) checkTimeout() time.Duration { return kclient.StepTimeout(c.adminTimeout()) }

// adminTimeout is the RequestTimeout of a client that checks the cluster or creates a topic.
func (c Config) adminTimeout() time.Duration {
	return max(c.Timing.RequestTimeout, kclient.MinStartTimeout)
}

// minInSyncFor returns a majority of replicas, reduced if necessary so that one of several may be down.
func minInSyncFor(replicas int) int { return min(replicas/2+1, max(1, replicas-1)) }

// maxCreatePartitions is the most that one CreateTopics request can have. A KRaft controller writes at
// most 10,000 records for a request, and the topic itself is one.
const maxCreatePartitions = 9_999

type createdTopic struct {
	kadm.TopicDetail
	refusal error // Why the topic lacks an optional setting.
}

// createTopic creates a topic unless it exists, and waits until a broker reports a leader for each
// partition.
func createTopic(ctx context.Context, admin *kadm.Client, spec topicSpec) (created createdTopic, err error) {
	created.refusal, err = requestCreation(ctx, admin, spec)
	if err == nil && spec.partitions > maxCreatePartitions {
		grown, err := admin.UpdatePartitions(ctx, spec.partitions, spec.name)
		if err = cmp.Or(err, kclient.WithMessage(grown.Error(), grown[spec.name].ErrMessage)); err != nil {
			return created, fmt.Errorf("growing the new topic %s to %d partitions, which needs the ACL Alter: %w", spec.name, spec.partitions, err)
		}
	}
	switch {
	case err == nil || errors.Is(err, kerr.TopicAlreadyExists):
	case errors.Is(err, kerr.InvalidReplicationFactor):
		return created, ownership.Invalid("Replicas", spec.replicas, "must be at most the number of brokers",
			fmt.Sprintf("add brokers, or, for development, leave Replicas 0 and set AllowSingleReplica in the Config of every process; the brokers say: %v", err))
	case errors.Is(err, kerr.InvalidTopicException):
		return created, ownership.Invalid("topic", spec.name, "must be a name that the brokers accept", fmt.Sprintf("choose another; they say: %v", err))
	case !topicExists(ctx, admin, spec.name): // The topic may have been created although the response was lost.
		return created, fmt.Errorf("creating the topic %s: %w", spec.name, kclient.WithACL(err, "Create on topic "+spec.name))
	}
	created.TopicDetail, err = awaitLeaders(ctx, admin, spec.name, spec.partitions)
	return created, err
}

func awaitLeaders(ctx context.Context, admin *kadm.Client, topic string, partitions int) (detail kadm.TopicDetail, err error) {
	for growingUntil := time.Now().Add(10 * time.Second); ; {
		detail, _, err = kclient.DescribeTopic(ctx, admin, topic)
		hasLeaders := err == nil
		for _, p := range detail.Partitions {
			hasLeaders = hasLeaders && p.Leader >= 0
		}
		growing := partitions > maxCreatePartitions && len(detail.Partitions) == maxCreatePartitions && time.Now().Before(growingUntil)
		if hasLeaders && !growing {
			return detail, nil
		}
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !kerr.IsRetriable(err) {
			return detail, err
		}
		if cause := retry.Sleep(ctx, 50*time.Millisecond); cause != nil {
			return detail, fmt.Errorf("waiting for a leader of the topic %s: %w", topic, errors.Join(cause, err))
		}
	}
}
