package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// JobSource is a group that can have scheduled jobs.
type JobSource struct {
	Group    string
	Snapshot *groupscan.Snapshot // If it is nil, an observer must read the group.
	// Guessed means that Group was derived from a topic's name, and the brokers list no consumer group of that name. The topic
	// can be another team's, so a missing permission to read it is no failure.
	Guessed bool
}

// JobSources returns the groups that can have the named scheduled jobs, or any. Those are --group and the groups of its runs, or else
// all groups. It finds them by their claims topics, because the brokers remove a group soon after its last process.
func (b *Kafka) JobSources(ctx context.Context, names []string) (sources []JobSource, _ error) {
	topics, err := b.Admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the topics: %w", err)
	}
	given := b.Env.Group
	var known map[string]bool
	if given == "" {
		listed, err := b.Admin.ListGroups(ctx)
		if err != nil {
			return nil, fmt.Errorf("listing the groups: %w; pass --group", err)
		}
		known = activeGroups(listed)
	}
	hashes := map[string]bool{}
	for _, name := range names {
		hashes[kafkaname.RunHash(name)] = true
	}
	for _, topic := range topics.Sorted() {
		group, isClaims := kafkaname.ParseClaims(topic.Topic)
		isOwnRun := strings.HasPrefix(group, kafkaname.RunPrefix(b.Env.Group))
		hash, isRun := kafkaname.ParseRun(group)
		isOtherJob := isRun && len(names) > 0 && !hashes[hash]
		if isClaims && len(topic.Partitions) == 1 && !isOtherJob && (given == "" || isOwnRun) {
			_, exists := known[group]
			sources = append(sources, JobSource{Group: group, Guessed: !exists && !isOwnRun})
		}
	}
	readsGiven := given != "" && (len(sources) == 0 || topics.Has(b.Env.ClaimsTopicOf(given)))
	sources = b.withSnapshots(ctx, topics, sources)
	if readsGiven {
		sources = append(sources, JobSource{Group: given})
	}
	return sources, nil
}

// withSnapshots leaves out foreign topics, because an observer would read any topic to its end.
func (b *Kafka) withSnapshots(ctx context.Context, topics kadm.TopicDetails, sources []JobSource) (kept []JobSource) {
	var groups []string
	for _, s := range sources {
		groups = append(groups, s.Group)
	}
	snapshots := b.Snapshots(ctx, groups)
	own := b.WithoutForeign(ctx, topics, groups, snapshots)
	for _, s := range sources {
		if !slices.Contains(own, s.Group) {
			continue
		}
		snapshot := snapshots[s.Group]
		if snapshot.Err == nil || s.Guessed && !errors.Is(snapshot.Err, groupscan.ErrNeedsObserver) {
			s.Snapshot = &snapshot
		}
		kept = append(kept, s)
	}
	return kept
}

// Snapshots reads groups with shared requests. It leaves out --group, which can have another claims topic or none.
func (b *Kafka) Snapshots(ctx context.Context, groups []string) map[string]groupscan.Snapshot {
	groups = slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return group == b.Env.Group })
	return access.Of(new(kafka.Observer)).ReadSnapshots(ctx, ownership.Timing{TTL: b.Env.TTL}, groups, b.Options...)
}

// MayHave reports false if the group is known not to have a job, or is a guess that cannot be read.
func (s JobSource) MayHave(job string) bool {
	return s.Snapshot == nil || s.Snapshot.Jobs[job].Revision > 0
}
