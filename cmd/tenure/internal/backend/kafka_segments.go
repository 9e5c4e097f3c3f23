package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
)

// ShrinkSegments lowers the segment limits of a group's claims and checkpoints topics, and of the claims topics of its shard sets
// and runs. It only warns if the brokers refuse, because the topics work without the change.
func (b *Kafka) ShrinkSegments(ctx context.Context, cfg kafka.Config) error {
	topics, err := b.topicsReadWhole(ctx, cfg)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		err := b.shrinkSegmentsOf(ctx, topic)
		switch {
		case IsDenied(err):
			b.Env.Notice("%v; for quick starts, run this command with the ACLs DescribeConfigs and AlterConfigs on that topic", err)
		case isRefusedSetting(err):
			b.Env.Notice("%v; for quick starts, ask the cluster's operators for smaller segments", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// topicsReadWhole returns the existing topics of a group that a process reads from their start.
func (b *Kafka) topicsReadWhole(ctx context.Context, cfg kafka.Config) ([]string, error) {
	listed, err := b.Admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the topics: %w", err)
	}
	topics := []string{cfg.ClaimsTopic}
	if checkpoints := kafkaname.Checkpoints(cfg.Group); listed.Has(checkpoints) {
		topics = append(topics, checkpoints)
	}
	if cfg.Group != b.Env.Group { // The group is that of one run.
		return topics, nil
	}
	for _, group := range slotGroupsIn(listed) {
		if b.IsRelated(group) {
			topics = append(topics, kafkaname.Claims(group))
		}
	}
	return topics, nil
}

// shrinkSegmentsOf raises no limit, and leaves a topic alone that is not compacted, because that one is not Tenure's.
func (b *Kafka) shrinkSegmentsOf(ctx context.Context, topic string) error {
	settings, err := b.topicSettings(ctx, topic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) { // The topic is so new that this broker does not know it.
		return nil
	}
	if err != nil {
		return fmt.Errorf("the segments of topic %s were not checked: %w", topic, err)
	}
	if compacted.CheckPolicy(topic, settings[compacted.Policy]) != nil {
		return nil
	}
	var failure error
	for _, limit := range compacted.SmallSegments() {
		if limit.ExceededBy(settings) {
			failure = cmp.Or(failure, b.setLimit(ctx, topic, limit))
		}
	}
	return failure
}

// setLimit sets the best value that the brokers accept.
func (b *Kafka) setLimit(ctx context.Context, topic string, limit compacted.Limit) (err error) {
	for _, value := range limit.Values {
		err = b.alterTopic(ctx, topic, limit.Name, strconv.FormatInt(value, 10))
		if err == nil {
			b.Env.Notice("topic %s now has %s=%d", topic, limit.Name, value)
			return nil
		}
		if !isRefusedSetting(err) {
			break
		}
	}
	return fmt.Errorf("%s of topic %s was not lowered: %w", limit.Name, topic, err)
}

func (b *Kafka) alterTopic(ctx context.Context, topic, name, value string) error {
	responses, err := b.Admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, topic)
	if err != nil {
		return err
	}
	altered, err := responses.On(topic, nil)
	if altered.Err != nil && altered.ErrMessage != "" {
		return fmt.Errorf("%w: %s", altered.Err, altered.ErrMessage)
	}
	return cmp.Or(err, altered.Err)
}

func isRefusedSetting(err error) bool {
	return compacted.MayRefuseSettings(err) || errors.Is(err, kerr.UnsupportedVersion)
}
