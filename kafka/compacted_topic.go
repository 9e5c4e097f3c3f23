package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// ensureCompactedTopic creates a topic for state or checkpoints unless it exists, and refuses one that could lose entries. It accepts
// a topic whose settings an ACL hides. cfg has its defaults.
func ensureCompactedTopic(ctx context.Context, cfg Config, opts []kgo.Opt, topic string, partitions int, settings ...optionalSetting) error {
	return startWithAdmin(ctx, cfg, nil, opts, func(admin *kadm.Client) error {
		detail, _, err := kclient.DescribeTopic(ctx, admin, topic)
		if needsCreation(detail, err) {
			spec, err := newTopicSpec(ctx, admin, cfg, topic, partitions)
			if err != nil {
				return err
			}
			created, err := createCompactedTopic(ctx, admin, spec, settings)
			if err != nil {
				return err
			}
			detail = created.TopicDetail
			kclient.AwaitPropagation(ctx, cfg.Timing.RequestTimeout, opts, topic, cfg.Hooks)
		} else if err != nil {
			return err
		}
		if err := compacted.CheckPartitions(topic, len(detail.Partitions), partitions); err != nil {
			return err
		}
		current, err := retryNewTopics(ctx, cfg, func() (map[string]string, error) { return kclient.DescribeSettings(ctx, admin, topic) })
		if err != nil && !isWithheld(err) {
			return fmt.Errorf("reading the configuration of topic %s: %w", topic, kclient.WithRemedy(err))
		}
		if policy, known := current[kclient.CleanupPolicy]; known {
			return compacted.CheckPolicy(topic, policy)
		}
		return nil
	})
}

func createCompactedTopic(ctx context.Context, admin *kadm.Client, spec topicSpec, settings []optionalSetting) (createdTopic, error) {
	spec.required = map[string]*string{kclient.CleanupPolicy: new("compact")}
	spec.optional = append([]optionalSetting{optional(uncleanEnabled, "false"), majorityInSync(spec.replicas)}, settings...)
	created, err := createTopic(ctx, admin, spec)
	if errors.Is(err, kerr.TopicAuthorizationFailed) || compacted.MayRefuseSettings(err) {
		err = fmt.Errorf("%w; or have it created with: %s", err, spec.command())
	}
	return created, err
}
