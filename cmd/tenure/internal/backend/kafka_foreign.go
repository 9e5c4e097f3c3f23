package backend

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// Another team can have a topic such as insurance-claims, and a consumer group insurance. So a group that was found by the name of
// its claims topic is judged by the first of these rules that applies:
//
//  1. It is Tenure's if it also has a slots topic.
//  2. The records of the topic decide, if there are any and they can be read.
//  3. It is Tenure's if --group covers it, if it has the name of a run, or if its sessions, members or offsets are Tenure's.
//
// A request that fails for another reason than a missing permission decides nothing. The group then stays, and its reader reports
// the failure.

// WithoutForeign returns the groups that may be Tenure's, in their order. It warns of unreadable topics that it leaves out, because a
// stopped service in the queue mode leaves nothing else to recognize it by.
func (b *Kafka) WithoutForeign(ctx context.Context, topics kadm.TopicDetails, groups []string, snapshots map[string]groupscan.Snapshot) []string {
	foreign := map[string]bool{}
	var undecided []string
	for _, group := range groups {
		_, isRun := kafkaname.ParseRun(group)
		switch snapshot := snapshots[group]; {
		case topics.Has(kafkaname.Slots(group)):
		case errors.Is(snapshot.Err, groupscan.ErrForeign):
			foreign[group] = true
		case isRun, b.Env.Group != "":
		case snapshot.Empty, IsDenied(snapshot.Err), b.IsLeaderless(topics, group):
			undecided = append(undecided, group)
		}
	}
	var unreadable []string
	for _, group := range b.withoutTraces(ctx, undecided) {
		foreign[group] = true
		if !snapshots[group].Empty {
			unreadable = append(unreadable, group)
		}
	}
	if len(unreadable) > 0 {
		b.skipNotice.Do(func() { b.noticeSkipped(unreadable) })
	}
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return foreign[group] })
}

func (b *Kafka) noticeSkipped(groups []string) {
	const text = "skipped %d of the topics, because they are unreadable and only their names suggest Tenure; if %s is Tenure's, pass --group=%s"
	first := slices.Min(groups)
	b.Env.Notice(text, len(groups), kafkaname.Claims(first), first)
}

// OwnGroups is WithoutForeign for a caller that has no snapshots. It scans only the topics that leave a doubt.
func (b *Kafka) OwnGroups(ctx context.Context, topics kadm.TopicDetails, listed kadm.ListedGroups, groups []string) []string {
	queued := servicesWithSessions(listed)
	needsNoScan := func(group string) bool {
		return queued[group] || topics.Has(kafkaname.Slots(group)) || b.IsLeaderless(topics, group)
	}
	scanning, cancel := context.WithTimeout(ctx, b.adminTimeout())
	defer cancel()
	snapshots := b.Snapshots(scanning, slices.DeleteFunc(slices.Clone(groups), needsNoScan))
	return b.WithoutForeign(ctx, topics, groups, snapshots)
}

// IsLeaderless reports whether a group's claims topic is offline. The shared requests of Snapshots would wait for it.
func (b *Kafka) IsLeaderless(topics kadm.TopicDetails, group string) bool {
	return topics[b.Env.ClaimsTopicOf(group)].Partitions[0].Leader < 0
}

// withoutTraces returns the groups that are known to show no session, member or offset of Tenure.
func (b *Kafka) withoutTraces(ctx context.Context, groups []string) (traceless []string) {
	if len(groups) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.adminTimeout()) // One silent coordinator must not use up the caller's time.
	defer cancel()
	listed, err := b.Admin.ListGroups(ctx)
	if err != nil {
		return nil
	}
	queued := servicesWithSessions(listed)
	traced := make([]bool, len(groups))
	ForEach(groups, func(i int, group string) {
		traced[i] = queued[group] || b.mayHaveOwnOffset(ctx, group) || b.mayHaveOwnMember(ctx, group)
	})
	for i, group := range groups {
		if !traced[i] {
			traceless = append(traceless, group)
		}
	}
	return traceless
}

// servicesWithSessions returns the groups that have a live or ended session of the queue mode.
func servicesWithSessions(listed kadm.ListedGroups) map[string]bool {
	services := map[string]bool{}
	for name, group := range listed {
		if service, ok := kafkaname.ParseSession(name); ok && group.ProtocolType == kafkaname.SessionProtocol {
			services[service] = true
		}
	}
	return services
}

func (b *Kafka) mayHaveOwnOffset(ctx context.Context, group string) bool {
	offsets, err := b.Admin.FetchOffsets(ctx, group)
	isOwn := func(o kadm.OffsetResponse) bool { return sinkctl.IsWorkerOffset(o.Metadata) }
	return isInconclusive(err) || slices.ContainsFunc(offsets.Sorted(), isOwn)
}

func (b *Kafka) mayHaveOwnMember(ctx context.Context, group string) bool {
	described, err := b.Admin.DescribeGroups(ctx, group)
	isOwn := func(m kadm.DescribedGroupMember) bool {
		subscription, ok := m.Join.AsConsumer()
		return ok && bytes.Contains(subscription.UserData, []byte(kafkaname.IdentityMarker))
	}
	return isInconclusive(cmp.Or(err, described[group].Err)) || slices.ContainsFunc(described[group].Members, isOwn)
}

// isInconclusive reports whether a request has failed, and not because its group is missing or hidden.
func isInconclusive(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		err = shards.Errs[0].Err
	}
	return err != nil && !IsDenied(err) && !errors.Is(err, kerr.GroupIDNotFound)
}
