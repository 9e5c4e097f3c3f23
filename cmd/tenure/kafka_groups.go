package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

const claimsSuffix, slotsSuffix = "-claims", "-slots"

func (s *settings) jobPrefix() string { return cmp.Or(s.group, "tenure") + "-run-" }

var notInTopicName = regexp.MustCompile(`[^A-Za-z0-9-]+`)

// jobGroup returns the group in which run locks a resource. In a shared group, a job's slot could be assigned to a
// process that runs another job. The rule must never change: processes that disagreed would not exclude each other.
func (s *settings) jobGroup(resource string) string {
	sum := sha256.Sum256([]byte(resource))
	return fmt.Sprintf("%s%.40s-%x", s.jobPrefix(), notInTopicName.ReplaceAllString(resource, "-"), sum[:8])
}

// partitions returns 0 for a missing topic.
func (b *kafkaBackend) partitions(ctx context.Context, topic string) (int, error) {
	topics, err := b.admin.ListTopics(ctx, topic)
	switch err = cmp.Or(err, topics[topic].Err); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return 0, fmt.Errorf("%w; grant the ACL Read on topic %s", err, topic)
	case err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition):
		return 0, fmt.Errorf("describing topic %s: %w", topic, err)
	}
	return len(topics[topic].Partitions), nil
}

// groups returns --group with its active jobs and shard sets, or else every active group that has a claims topic.
func (b *kafkaBackend) groups(ctx context.Context) (names []string, _ error) {
	topics, topicsErr := b.admin.ListTopics(ctx)
	groups, groupsErr := b.admin.ListGroups(ctx)
	given := b.app.group
	if err := cmp.Or(topicsErr, groupsErr); err != nil {
		if given == "" {
			return nil, fmt.Errorf("listing the groups: %w; pass --group", err)
		}
		b.app.notice("jobs and shard sets may be missing: %v", err) // One broker that is down must not hide the group itself.
	}
	found := false
	for _, topic := range topics.Sorted() {
		name, isClaims := strings.CutSuffix(topic.Topic, claimsSuffix)
		related := given == "" || strings.HasPrefix(name, b.app.jobPrefix()) || strings.HasPrefix(name, given+"-shards-")
		if group, exists := groups[name]; isClaims && related && exists && len(topic.Partitions) == 1 {
			if found = true; group.State != "Empty" {
				names = append(names, name)
			}
		}
	}
	switch {
	case given != "" && (!found || topics.Has(cmp.Or(b.app.claimsTopic, given+claimsSuffix))):
		names = slices.Insert(names, 0, given)
	case !found:
		return nil, errNoGroups
	}
	return names, nil
}

var errNoGroups = errors.New("no group with a claims topic is visible; pass --group, and check the ACLs Describe on the group and Read on its claims topic")

func (b *kafkaBackend) groupOf(ctx context.Context, resource string) (string, error) {
	job := b.app.jobGroup(resource)
	n, jobErr := b.partitions(ctx, job+claimsSuffix)
	if jobErr != nil && !errors.Is(jobErr, kerr.TopicAuthorizationFailed) {
		return "", jobErr
	}
	if b.app.group != "" {
		if n > 0 {
			return job, nil
		}
		return b.app.group, nil
	}
	groups, err := b.groups(ctx)
	if err != nil && (err != errNoGroups || jobErr != nil) {
		return "", err
	}
	var matches []string
	for _, group := range groups {
		otherJob := group != job && strings.HasPrefix(group, b.app.jobPrefix())
		otherSet := strings.Contains(group, "-shards-") && !strings.HasPrefix(resource, group+slotsSuffix) // Any name hashes to one of its slots.
		if otherJob || otherSet {
			continue
		}
		if h, err := b.holder(ctx, group, resource); err != nil {
			return "", fmt.Errorf("%w; or pass --group", err)
		} else if h.Fence.Valid() {
			matches = append(matches, group)
		}
	}
	switch {
	case len(matches) > 1:
		return "", usageError("several groups have %q: choose one with --group: %s", resource, strings.Join(matches, ", "))
	case len(matches) == 1:
		return matches[0], nil
	case n > 0:
		return job, nil
	}
	return "", errNeverHeld
}

func (b *kafkaBackend) holder(ctx context.Context, group, resource string) (ownership.Holder, error) {
	o, err := b.observer(ctx, group)
	if err != nil {
		return ownership.Holder{}, err
	}
	defer o.Close(ctx)
	return o.Holder(ctx, resource)
}

// checkNotOfService refuses to run under a name that the members of --group use, because they would not be excluded.
func (b *kafkaBackend) checkNotOfService(ctx context.Context, resource string) error {
	group := b.app.group
	if group == "" {
		return nil
	}
	if n, err := b.partitions(ctx, cmp.Or(b.app.claimsTopic, group+claimsSuffix)); n == 0 {
		if errors.Is(err, kerr.TopicAuthorizationFailed) { // A job needs ACLs only for its own group.
			return nil
		}
		return err
	}
	h, err := b.holder(ctx, group, resource)
	if h.Fence.Valid() {
		return fmt.Errorf("the members of group %s use %q, and on Kafka run excludes only other runs; choose another name", group, resource)
	}
	return err
}
