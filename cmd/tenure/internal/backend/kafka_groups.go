package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Partitions returns 0 for a missing topic.
func (b *Kafka) Partitions(ctx context.Context, topic string) (int, error) {
	topics, err := b.Admin.ListTopics(ctx, topic)
	switch err = cmp.Or(err, topics[topic].Err); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return 0, fmt.Errorf("%w; grant the ACL Read on topic %s", err, topic)
	case err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition):
		return 0, fmt.Errorf("describing topic %s: %w", topic, err)
	}
	return len(topics[topic].Partitions), nil
}

// DescribeGroup retries transient errors. A group that is missing, or uses the KIP-848 protocol, is no error: the result's Err is then
// kerr.GroupIDNotFound.
// An empty group keeps the protocol type of its last members.
func (b *Kafka) DescribeGroup(ctx context.Context, group string) (kadm.DescribedGroup, error) {
	// A cluster's first group has no coordinator for a moment.
	for backoff := (retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}); ; {
		described, err := b.Admin.DescribeGroups(ctx, group)
		if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
			err = shards.Errs[0].Err
		}
		err = cmp.Or(err, described[group].Err)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return described[group], nil
		}
		if message := described[group].ErrMessage; err != nil && message != "" {
			err = fmt.Errorf("%w (%.500s)", err, message)
		}
		if !kerr.IsRetriable(err) || backoff.Wait(ctx) != nil {
			return described[group], err
		}
	}
}

// Groups returns --group with its active jobs and shard sets, or else every active group that has a claims topic.
func (b *Kafka) Groups(ctx context.Context) (names []string, _ error) {
	topics, topicsErr := b.Admin.ListTopics(ctx)
	listed, groupsErr := b.Admin.ListGroups(ctx)
	given := b.Env.Group
	if err := cmp.Or(topicsErr, groupsErr); err != nil {
		if given == "" {
			return nil, fmt.Errorf("listing the groups: %w; pass --group", err)
		}
		b.Env.Notice("jobs and shard sets may be missing: %v", err) // One broker that is down must not hide the group itself.
	}
	active := activeGroups(listed)
	for _, topic := range topics.Sorted() {
		name, isClaims := kafkaname.ParseClaims(topic.Topic)
		_, exists := active[name]
		exists = exists || topics.Has(kafkaname.Slots(name)) // The brokers remove a group soon after its last member has closed.
		if isClaims && b.IsRelated(name) && exists && len(topic.Partitions) == 1 {
			names = append(names, name)
		}
	}
	names = b.OwnGroups(ctx, topics, listed, names)
	found := len(names) > 0
	names = slices.DeleteFunc(names, func(name string) bool { return !active[name] })
	switch {
	case given != "" && (!found || topics.Has(b.Env.ClaimsTopicOf(given))):
		names = slices.Insert(names, 0, given)
	case !found:
		return nil, ErrNoGroups
	}
	return names, nil
}

// IsRelated reports whether a group is that of a run or shard set of --group. Without --group, every group is related.
func (b *Kafka) IsRelated(group string) bool {
	given := b.Env.Group
	return given == "" || strings.HasPrefix(group, kafkaname.RunPrefix(given)) || strings.HasPrefix(group, kafkaname.ShardsPrefix(given))
}

// activeGroups says of each group whether it has members. In the queue mode a group is empty or missing, and its
// members are those of its sessions' groups.
func activeGroups(listed kadm.ListedGroups) map[string]bool {
	active := map[string]bool{}
	for name, group := range listed {
		if service, ok := kafkaname.ParseSession(name); ok && group.ProtocolType == kafkaname.SessionProtocol {
			name = service
		}
		active[name] = active[name] || group.State != "Empty"
	}
	return active
}

// EndedSessions counts the empty groups of sessions, by the group that they belong to.
func (b *Kafka) EndedSessions(ctx context.Context) map[string]int {
	first := b.emptySessionGroups(ctx)
	if len(first) == 0 || retry.Sleep(ctx, time.Second) != nil { // A group is also empty just before its deletion.
		return nil
	}
	counts := map[string]int{}
	for name, group := range b.emptySessionGroups(ctx) {
		if first[name] != "" {
			counts[group]++
		}
	}
	return counts
}

// emptySessionGroups maps the empty groups of sessions to the group that they belong to.
func (b *Kafka) emptySessionGroups(ctx context.Context) map[string]string {
	listed, _ := b.Admin.ListGroups(ctx) // groups reports the error.
	empty := map[string]string{}
	for name, group := range listed {
		if service, ok := kafkaname.ParseSession(name); ok && group.State == "Empty" {
			empty[name] = service
		}
	}
	return empty
}

// ErrNoGroups means that the cluster has no group of Tenure, or that the ACLs hide them all.
var ErrNoGroups = errors.New("no group with a claims topic is visible; if one exists, pass --group, and check the ACLs Describe on the group and Read on its claims topic")

func (b *Kafka) GroupOf(ctx context.Context, resource string) (string, error) {
	job := kafkaname.Run(b.Env.Group, resource)
	n, jobErr := b.Partitions(ctx, kafkaname.Claims(job))
	if jobErr != nil && !errors.Is(jobErr, kerr.TopicAuthorizationFailed) {
		return "", jobErr
	}
	if b.Env.Group != "" {
		if n > 0 {
			return b.jobOrQueue(ctx, job, resource)
		}
		return b.Env.Group, nil
	}
	groups, err := b.Groups(ctx)
	if err != nil && (err != ErrNoGroups || jobErr != nil) {
		return "", err
	}
	var matches []string
	for _, group := range groups {
		otherJob := group != job && strings.HasPrefix(group, kafkaname.RunPrefix(b.Env.Group))
		_, _, isSet := kafkaname.ParseShards(group)
		otherSet := isSet && !strings.HasPrefix(resource, kafkaname.Slots(group)) // Any name hashes to one of its slots.
		if otherJob || otherSet {
			continue
		}
		if u, err := b.useOf(ctx, group, resource); err != nil {
			return "", fmt.Errorf("%w; or pass --group", err)
		} else if u.Known {
			matches = append(matches, group)
		}
	}
	switch {
	case len(matches) > 1:
		return "", console.UsageError("several groups have %q: choose one with --group: %s", resource, strings.Join(matches, ", "))
	case len(matches) == 1:
		return matches[0], nil
	case n > 0:
		return job, nil
	}
	return "", ErrNeverHeld
}

// jobOrQueue chooses between a resource's job group and --group. A job's topics stay after its runs have moved to the
// queue, so they do not show where the resource is now.
func (b *Kafka) jobOrQueue(ctx context.Context, job, resource string) (string, error) {
	group := b.Env.Group
	if found, err := b.Visible(ctx, b.Env.ClaimsTopicOf(group)); !found {
		return job, err
	}
	switch u, err := b.useOf(ctx, group, resource); {
	case IsDenied(err):
		return job, nil
	case err != nil: // Trouble in a service's group must not hide the job.
		b.Env.Notice("group %s was not checked: %v", group, err)
		return job, nil
	case !u.Queued || !u.Known:
		return job, nil
	case u.held:
		return group, nil
	}
	if h, err := b.Holder(ctx, job, resource); err != nil || !h.Vacant() {
		return job, err
	}
	return group, nil
}

// Use is what a group's claims log says about a resource. It leaves out the requests of runs without --queue.
type Use struct {
	Queued    bool // The group is in the queue mode.
	Known     bool // The log shows that a member has had the resource.
	held      bool
	Scheduled bool // The log has the record of a job with that name.
}

func (b *Kafka) useOf(ctx context.Context, group, resource string) (Use, error) {
	o, err := b.Observe(ctx, group)
	if err != nil {
		return Use{}, err
	}
	defer o.Close(ctx)
	return ReadUse(ctx, o, resource)
}

// ReadUse reads the use of a resource in the observer's group.
func ReadUse(ctx context.Context, o *kafka.Observer, resource string) (Use, error) {
	h, err := o.Holder(ctx, resource)
	if err != nil {
		return Use{}, err
	}
	entries, err := jobstore.EntriesOf(ctx, o)
	if err != nil {
		return Use{}, err
	}
	u := Use{Queued: access.Of(o).Queued(), Known: h.Fence.Valid(), held: !h.Vacant() && !isRunOwner(h.Owner)}
	if entry, ok := entries[resource]; ok {
		record, _ := jobs.Decode(entry) // An unreadable record counts as a job.
		u.Scheduled = !record.Forgotten
	}
	if u.Queued && !u.held { // In the queue mode, even an unused name has a fence.
		events, err := o.History(ctx, resource)
		if err != nil {
			return Use{}, err
		}
		u.Known = slices.ContainsFunc(events, func(e kafka.Event) bool {
			return (e.Kind == kafka.Held || e.Kind == kafka.Ended) && !isRunOwner(e.Owner)
		})
	}
	return u, nil
}

// Queued reports whether a group is in the queue mode. It reads the claims log, because nothing else is reliable: a
// group that moved from Slots may still have its slots topic, and a group without processes has no session groups.
func (b *Kafka) Queued(ctx context.Context, group string) (bool, error) {
	o, err := kafka.NewObserver(ctx, b.Env.KafkaConfig(group), b.Options...)
	if err != nil {
		return false, err
	}
	defer o.Close(ctx)
	return access.Of(o).Queued(), nil
}

// Holder reads one holder with an observer of its own.
func (b *Kafka) Holder(ctx context.Context, group, resource string) (ownership.Holder, error) {
	o, err := b.Observer(ctx, group)
	if err != nil {
		return ownership.Holder{}, err
	}
	defer o.Close(ctx)
	return o.Holder(ctx, resource)
}

// Visible reports whether a topic exists. One that the ACLs hide counts as missing.
func (b *Kafka) Visible(ctx context.Context, topic string) (bool, error) {
	n, err := b.Partitions(ctx, topic)
	if IsDenied(err) {
		return false, nil
	}
	return n > 0, err
}

// RunOwnerPrefix marks the requests that a run without --queue makes in the queue of --group, so that a later run does not
// take them for those of a service.
const RunOwnerPrefix = "tenure run: "

func isRunOwner(o ownership.Owner) bool { return strings.HasPrefix(o.Name, RunOwnerPrefix) }

// Consumed returns a group's offsets, and the topics that it subscribes to, or else those that it has offsets in.
func (b *Kafka) Consumed(ctx context.Context, group string) (kadm.OffsetResponses, []string, error) {
	members, describeErr := b.DescribeGroup(ctx, group)
	offsets, fetchErr := b.Admin.FetchOffsets(ctx, group)
	if errors.Is(fetchErr, kerr.GroupIDNotFound) { // Some brokers answer so for a group that they have removed.
		fetchErr = nil
	}
	switch err := cmp.Or(describeErr, fetchErr); {
	case IsDenied(err):
		return nil, nil, fmt.Errorf("reading group %s, which needs the ACL Describe on the group: %w", group, err)
	case err != nil:
		return nil, nil, fmt.Errorf("reading group %s: %w", group, err)
	}
	delete(offsets, b.Env.ClaimsTopicOf(group)) // Renewals commit there.
	topics := members.JoinTopics()
	if len(topics) == 0 { // Otherwise the offsets may be those of topics that the group no longer reads.
		topics = offsets.Partitions().Topics()
	}
	if errors.Is(members.Err, kerr.GroupIDNotFound) {
		converted, _ := b.Admin.DescribeConsumerGroups(ctx, group) // If it is denied, the offsets still show the topics.
		for _, m := range converted[group].Members {
			topics = append(topics, m.SubscribedTopics...)
		}
	}
	slices.Sort(topics)
	return offsets, slices.Compact(topics), nil
}
