package cassandra

import (
	"context"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// checkFence is [NewFence] followed by [Fence.Check], but calls no hooks.
func checkFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (Report, error) {
	f, s, err := openFence(ctx, session, cfg)
	if err != nil {
		return Report{}, fmt.Errorf("cassandra.NewFence: %w", err)
	}
	return f.checkCluster(ctx, s), nil
}

// Check reports whether the cluster can keep the fence safe. It checks the server versions, the session's data centre,
// and the replication and durable_writes of the keyspace. It changes nothing. The error is non-nil only if the cluster
// could not be queried.
func (f *Fence) Check(ctx context.Context) (Report, error) {
	if err := checkContext(ctx); err != nil {
		return Report{}, err
	}
	s, err := f.admin().readCluster(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("checking the keyspace of %s: %w", f.name(), err)
	}
	return f.checkCluster(ctx, s), nil
}

func (f *Fence) checkCluster(ctx context.Context, s clusterInfo) Report {
	r := Report{Nodes: s.nodes}
	f.admin().checkCluster(ctx, &r, s)
	r.sort()
	return r
}

// reportFindings passes the findings to the OnTrouble hooks.
func (f *Fence) reportFindings(r Report) {
	ownership.Each(f.cfg.Hooks, func(h ownership.HookTrouble) {
		for _, finding := range r.Findings {
			h.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: f.name(), Attempt: 1, Err: finding})
		}
	})
}

func (f *Fence) admin() *admin {
	prefix := "FenceConfig."
	if f.cfg.Table == cqlname.JournalTable {
		prefix = "JournalConfig."
	}
	return &admin{fieldPrefix: prefix, Reader: sysschema.Reader{Client: f.client, Timeout: f.cfg.RequestTimeout}, cfg: Config{
		Keyspace: f.cfg.Keyspace, Serial: f.cfg.Serial, DataCenter: f.cfg.DataCenter, AllowSingleReplica: f.cfg.AllowSingleReplica,
	}}
}
