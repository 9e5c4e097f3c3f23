package kafka

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// topicSpec describes a topic to create.
type topicSpec struct {
	name                 string
	partitions, replicas int
	required             map[string]*string
	optional             []optionalSetting // The most important first.
}

// command returns the shell command that creates the topic with the best settings. A valid name needs no quotes.
func (s topicSpec) command() string {
	command := fmt.Sprintf("kafka-topics.sh --bootstrap-server BROKER --create --topic=%s --partitions %d --replication-factor %d", s.name, s.partitions, s.replicas)
	for name, value := range s.required {
		command += fmt.Sprintf(" --config %s=%s", name, *value)
	}
	for _, setting := range s.optional {
		command += fmt.Sprintf(" --config %s=%s", setting.name, setting.values[0])
	}
	return command
}

// optionalSetting is left out if the brokers accept none of its values.
type optionalSetting struct {
	name   string
	values []string // The best first.
}

func optional(name string, values ...string) optionalSetting { return optionalSetting{name, values} }

func optionalLimits(limits []compacted.Limit) (settings []optionalSetting) {
	for _, limit := range limits {
		setting := optional(limit.Name)
		for _, value := range limit.Values {
			setting.values = append(setting.values, strconv.FormatInt(value, 10))
		}
		settings = append(settings, setting)
	}
	return settings
}

// choices yields each combination of the optional settings together with the required ones, the best first.
func choices(required map[string]*string, settings []optionalSetting) iter.Seq[map[string]*string] {
	return func(yield func(map[string]*string) bool) {
		if len(settings) == 0 {
			yield(required)
			return
		}
		var starts []map[string]*string
		for _, value := range settings[0].values {
			with := map[string]*string{settings[0].name: &value}
			maps.Copy(with, required)
			starts = append(starts, with)
		}
		for _, start := range append(starts, required) {
			for choice := range choices(start, settings[1:]) {
				if !yield(choice) {
					return
				}
			}
		}
	}
}

// requestCreation asks for the topic with the best settings that the brokers accept. refusal is their answer to the
// best of all, if they accepted only others.
//
// It tries every combination, at most 48, because vendors name a refused setting only in free text, and a policy can
// require one setting and refuse another.
func requestCreation(ctx context.Context, admin *kadm.Client, spec topicSpec) (refusal, err error) {
	partitions := int32(min(spec.partitions, maxCreatePartitions))
	for settings := range choices(spec.required, spec.optional) {
		var response kadm.CreateTopicResponse
		response, err = admin.CreateTopic(ctx, partitions, int16(spec.replicas), settings, spec.name)
		err = kclient.WithMessage(err, response.ErrMessage)
		if !compacted.MayRefuseSettings(err) {
			return refusal, err
		}
		if refusal == nil && topicExists(ctx, admin, spec.name) { // A proxy may apply its policy first.
			return nil, kerr.TopicAlreadyExists
		}
		refusal = cmp.Or(refusal, err)
	}
	if err.Error() != refusal.Error() {
		err = fmt.Errorf("%w, and without optional settings: %w", refusal, err)
	}
	return nil, fmt.Errorf("%w; change the number of replicas if the policy requires that, or ask the cluster's operators for the topic", err)
}

func topicExists(ctx context.Context, admin *kadm.Client, topic string) bool {
	_, _, err := kclient.DescribeTopic(ctx, admin, topic)
	return err == nil
}
