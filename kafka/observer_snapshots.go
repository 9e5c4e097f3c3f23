package kafka

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// ReadSnapshots returns a Snapshot of each group. It needs no open Observer.
func (observerInternals) ReadSnapshots(ctx context.Context, timing ownership.Timing, groups []string, opts ...kgo.Opt) map[string]groupscan.Snapshot {
	snapshots := map[string]groupscan.Snapshot{}
	if len(groups) == 0 {
		return snapshots
	}
	opts = kclient.ShareBrokers(opts)
	cfg := Config{Timing: timing}.withDefaults()
	topics := map[string]string{}
	for _, group := range groups {
		topics[Config{Group: group}.withDefaults().ClaimsTopic] = group
	}
	err := withAdmin(ctx, cfg, cfg.Timing.Validate(), opts, func(admin *kadm.Client) error {
		scan, err := claimlog.StartScan(ctx, claimlog.Config{Timing: cfg.Timing, Client: opts}, admin, topics)
		if err != nil {
			return err
		}
		defer scan.Close()
		snapshots = snapshotsOf(ctx, scan, admin)
		return nil
	})
	if err != nil {
		for _, group := range groups {
			snapshots[group] = groupscan.Snapshot{Err: err}
		}
	}
	return snapshots
}

// snapshotsOf reads the logs again after it has listed the members. Otherwise a job that ended in between would look like one whose
// process has crashed.
func snapshotsOf(ctx context.Context, scan *claimlog.Scan, admin *kadm.Client) map[string]groupscan.Snapshot {
	scan.Sync(ctx)
	readTo := map[string]int64{}
	for group, log := range scan.Logs {
		readTo[group] = log.Position()
	}
	described := groupinfo.DescribeClassic(ctx, admin, slices.Collect(maps.Keys(scan.Logs)))
	scan.Sync(ctx)
	snapshots := map[string]groupscan.Snapshot{}
	for group, err := range scan.Failed {
		snapshots[group] = groupscan.Snapshot{Err: err}
	}
	for group, log := range scan.Logs {
		description, found := described[group]
		if !found {
			snapshots[group] = groupscan.Snapshot{Empty: log.Empty(), Err: groupscan.ErrNeedsObserver}
			continue
		}
		description.AddOwners(log)
		view := groupView{Description: description, log: log, readTo: readTo[group]}
		snapshots[group] = view.snapshot()
	}
	return snapshots
}

func (v *groupView) snapshot() groupscan.Snapshot {
	s := groupscan.Snapshot{Jobs: v.log.Jobs(), Holders: slices.Collect(v.holders("")), Empty: v.log.Empty()}
	s.HeldSince = map[string]time.Time{}
	for _, h := range s.Holders {
		s.HeldSince[h.Resource] = v.log.HeldSince(h.Resource, h)
	}
	for id, m := range v.Members {
		s.Members = append(s.Members, memberOf(id, m))
	}
	return s
}
