package kclient

import (
	"context"
	"encoding/hex"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// DescribeTopic returns a topic's metadata and its id in hex. A missing topic is
// kerr.UnknownTopicOrPartition.
func DescribeTopic(ctx context.Context, admin *kadm.Client, topic string) (detail kadm.TopicDetail, id string, err error) {
	topics, err := admin.ListTopicsWithInternal(ctx, topic)
	if err == nil {
		detail = topics[topic]
		err = detail.Err
		if err == nil && len(detail.Partitions) == 0 {
			err = kerr.UnknownTopicOrPartition
		}
	}
	if err != nil {
		return detail, "", fmt.Errorf("describing topic %s: %w", topic, WithACL(err, "Describe or Read on topic "+topic))
	}
	return detail, hex.EncodeToString(detail.ID[:]), nil
}

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// CheckTopicName returns an error about field if brokers would reject the name.
func CheckTopicName(field, name string) error {
	if topicName.MatchString(name) && name != "." && name != ".." {
		return nil
	}
	return ownership.Invalid(field, fmt.Sprintf("%.70s", fmt.Sprintf("%.60q", name)),
		"must be 1 to 249 letters, digits, dots, underscores and hyphens, and not . or ..", "name a topic")
}
