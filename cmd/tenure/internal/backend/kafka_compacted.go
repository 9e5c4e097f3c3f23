package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/ownership"
)

// CheckCompacted checks a changelog or checkpoints topic that is in use. A finding matches ownership.ErrInvalid. Any other error
// means that the topic was not checked.
func (b *Kafka) CheckCompacted(ctx context.Context, topic string, partitions int) error {
	n, err := b.Partitions(ctx, topic)
	if err != nil {
		return err
	}
	if n == 0 {
		return ownership.Invalid("topic "+topic, "missing", "must exist, because it has a service's state", `see "Blocked state" in docs/reference/state.md`)
	}
	if err := compacted.CheckPartitions(topic, n, partitions); err != nil {
		return err
	}
	settings, err := b.topicSettings(ctx, topic)
	if policy, known := settings[compacted.Policy]; known {
		return compacted.CheckPolicy(topic, policy)
	}
	err = cmp.Or(err, errors.New("the brokers do not report it"))
	if IsDenied(err) {
		err = fmt.Errorf("%w; grant the ACL DescribeConfigs on that topic", err)
	}
	return fmt.Errorf("reading %s of topic %s: %w", compacted.Policy, topic, err)
}

// topicSettings returns the settings that the brokers report.
func (b *Kafka) topicSettings(ctx context.Context, topic string) (map[string]string, error) {
	configs, err := b.Admin.DescribeTopicConfigs(ctx, topic)
	described, _ := configs.On(topic, nil) // A missing topic has no settings.
	settings := map[string]string{}
	for _, setting := range described.Configs {
		if setting.Value != nil {
			settings[setting.Key] = *setting.Value
		}
	}
	return settings, cmp.Or(err, described.Err)
}
