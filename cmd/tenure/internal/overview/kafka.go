package overview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/jobstatus"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

func (r *Report) onKafka() scope { return scope{Report: r, backend: r.commands.Env.Kafka.Name} }

// ConnectKafka connects and reads the cluster, or --group. It returns only usage errors.
func (r *Report) ConnectKafka(ctx context.Context) error {
	b, err := r.commands.Env.ConnectKafka(ctx)
	if err != nil {
		return r.onKafka().connectionFailed(err)
	}
	r.ReadKafka(ctx, b)
	return nil
}

// cluster reads the groups of one Kafka cluster.
type cluster struct {
	scope
	kafka  *backend.Kafka
	topics kadm.TopicDetails
}

// ReadKafka adds --group with its runs and shard sets, or else every group. It finds groups by their claims topics, because the
// brokers remove a group soon after its last process. ctx must have a deadline.
func (r *Report) ReadKafka(ctx context.Context, b *backend.Kafka) {
	topics, err := b.Admin.ListTopics(ctx)
	c := cluster{r.onKafka(), b, topics}
	if err != nil {
		c.addUnknown(kindCluster, c.backend, fmt.Errorf("listing the topics: %w", err))
		return
	}
	sets, err := b.ShardSetsIn(topics)
	c.addUnknown(kindCluster, c.backend, err)
	var runs, services []string
	for _, group := range c.groups(ctx) {
		if topic := kafkaname.Checkpoints(group); topics.Has(topic) && topics.Has(kafkaname.Slots(group)) {
			c.addCompacted(topic, 1)
		}
		if isRun(group) {
			runs = append(runs, group)
		} else if !slices.ContainsFunc(sets, func(set backend.SetLocation) bool { return set.Group == group }) {
			services = append(services, group)
		}
	}
	var reads sync.WaitGroup
	reads.Go(func() { c.readSets(ctx, sets) })
	reads.Go(func() { c.readGroups(ctx, runs) })
	reads.Go(func() { c.readGroups(ctx, services) })
	reads.Go(func() {
		c.addUnknown(kindCluster, c.backend, c.checkVisibility(ctx))
		c.addUnknown(kindCluster, c.backend, c.findOtherGroups(ctx))
	})
	reads.Wait()
}

func isRun(group string) bool {
	_, ok := kafkaname.ParseRun(group)
	return ok
}

// groups returns the groups that the topics suggest. It includes --group, unless that is only the prefix of others.
func (c cluster) groups(ctx context.Context) (groups []string) {
	for name, topic := range c.topics {
		if group, ok := kafkaname.ParseClaims(name); ok && len(topic.Partitions) <= 1 && c.kafka.IsRelated(group) {
			groups = append(groups, group)
		}
	}
	env := c.kafka.Env
	if env.Group == "" {
		return groups
	}
	n, err := c.kafka.Partitions(ctx, env.ClaimsTopicOf(env.Group))
	if n > 0 || err != nil || len(groups) == 0 || env.ClaimsTopic != "" {
		groups = append(groups, env.Group)
	}
	return groups
}

// readGroups scans the claims logs with shared requests. That is enough for a run, and tells a service from a foreign topic.
func (c cluster) readGroups(ctx context.Context, groups []string) {
	isLeaderless := func(group string) bool { return c.kafka.IsLeaderless(c.topics, group) }
	deadline, _ := ctx.Deadline()
	scanning, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	snapshots := c.kafka.Snapshots(scanning, slices.DeleteFunc(slices.Clone(groups), isLeaderless))
	var remaining []string
	for _, group := range c.kafka.WithoutForeign(ctx, c.topics, groups, snapshots) {
		s := c.in(group)
		switch snapshot, scanned := snapshots[group]; {
		case isLeaderless(group):
			topic := c.kafka.Env.ClaimsTopicOf(group)
			s.addUnknown(kindGroup, group, fmt.Errorf("topic %s has no leader; start the brokers that have its replicas", topic))
		case scanned && snapshot.Err == nil && isRun(group):
			jobs, _ := jobstatus.Read(ctx, c.kafka, backend.JobSource{Group: group, Snapshot: &snapshot}, nil) // It reads memory.
			s.addJobs(jobs)
			if len(snapshot.Members) > 0 {
				row := processesRow(kindGroup, group, len(snapshot.Members))
				row.Locks = locksOf(snapshot.Holders, snapshot.HeldSince)
				s.add(row)
			}
		default:
			remaining = append(remaining, group)
		}
	}
	backend.ForEach(remaining, func(_ int, group string) {
		c.in(group).addUnknown(kindGroup, group, c.readGroup(ctx, group))
	})
}

// checkVisibility fails if the ACLs can hide claims topics. Brokers omit those from a list without an error. But they refuse a
// request for a topic that the user may not describe, even if it does not exist.
func (c cluster) checkVisibility(ctx context.Context) error {
	given := c.kafka.Env.Group
	if _, _, isSet := kafkaname.ParseShards(given); isSet || isRun(given) {
		return nil
	}
	const unused = "any-topic"
	names := []string{unused}
	denied := errors.New("the ACLs hide topics, so services may be missing; grant Describe on all topics, or pass --group")
	if given != "" {
		names = []string{kafkaname.RunPrefix(given) + unused, kafkaname.ShardsPrefix(given) + unused}
		denied = fmt.Errorf("the ACLs hide topics, so runs and shard sets may be missing; grant Describe on topics with the prefix %s-", given)
	}
	_, err := c.kafka.Admin.ListTopics(ctx, names...)
	if backend.IsDenied(err) {
		return denied
	}
	return err
}

// findOtherGroups reports the groups of Tenure that have no visible claims topic of the default name.
func (c cluster) findOtherGroups(ctx context.Context) error {
	env := c.kafka.Env
	if env.Group != "" && c.topics.Has(env.ClaimsTopicOf(env.Group)) {
		return nil
	}
	listed, err := c.kafka.Admin.ListGroups(ctx)
	found := map[string]bool{}
	var consumers []string
	for name, group := range listed {
		service, isSession := kafkaname.ParseSession(name)
		service = cmp.Or(service, name)
		switch {
		case c.topics.Has(kafkaname.Claims(service)), service != env.Group && !c.kafka.IsRelated(service):
		case isSession && group.ProtocolType == kafkaname.SessionProtocol:
			found[service] = true
		default:
			consumers = append(consumers, name)
		}
	}
	for name, offsets := range c.kafka.Admin.FetchManyOffsets(ctx, consumers...) {
		if !backend.IsDenied(offsets.Err) { // Nothing suggests that such a group uses Tenure.
			err = cmp.Or(err, offsets.Err)
		}
		offsets.Fetched.Each(func(o kadm.OffsetResponse) {
			if sinkctl.IsWorkerOffset(o.Metadata) {
				found[name] = true
			}
		})
	}
	for group := range found {
		const reason = "the group uses Tenure, but topic %s is missing or hidden; if its ClaimsTopic is another, pass --group and --claims-topic"
		c.in(group).addUnknown(kindGroup, group, fmt.Errorf(reason, kafkaname.Claims(group)))
	}
	if err != nil {
		return fmt.Errorf("listing the groups: %w", err)
	}
	return nil
}
