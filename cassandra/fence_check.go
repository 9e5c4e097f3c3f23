package cassandra

import (
	"context"
	"fmt"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/ownership"
)

// CheckFence is [NewFence] followed by [Fence.Check], for callers that have only a configuration, such as users of
// package sink. It calls no hooks.
func CheckFence(ctx context.Context, session *gocql.Session, cfg FenceConfig) (Report, error) {
	cfg.Hooks = ownership.Hooks{}
	f, err := NewFence(ctx, session, cfg)
	if err != nil {
		return Report{}, err
	}
	return f.Check(ctx)
}

// Check reports whether the cluster can keep the fence safe. It checks the server versions, the session's host policy,
// and the replication and durable_writes of the keyspace. It changes nothing. The error is non-nil only if the cluster
// could not be queried.
func (f *Fence) Check(ctx context.Context) (Report, error) {
	if err := checkContext(ctx); err != nil {
		return Report{}, err
	}
	a := f.admin()
	s, err := a.readCluster(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("checking the keyspace of %s: %w", f.name(), err)
	}
	r := Report{Nodes: s.nodes}
	a.checkCluster(ctx, &r, s)
	r.sort()
	return r, nil
}

// reportFindings passes the result of Check to the OnTrouble hooks. Without such a hook it sends no request.
func (f *Fence) reportFindings(ctx context.Context) {
	check := sync.OnceValues(func() (Report, error) { return f.Check(ctx) })
	ownership.Each(f.cfg.Hooks, func(h ownership.HookTrouble) {
		r, err := check()
		if err != nil {
			h.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: f.name(), Attempt: 1, Err: err})
		}
		for _, finding := range r.Findings {
			h.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: f.name(), Attempt: 1, Err: finding})
		}
	})
}

func (f *Fence) admin() *admin {
	prefix := "FenceConfig."
	if f.cfg.Table == JournalTable {
		prefix = "JournalConfig."
	}
	return &admin{fieldPrefix: prefix, Reader: sysschema.Reader{Client: f.client, Timeout: f.cfg.RequestTimeout}, cfg: Config{
		Keyspace: f.cfg.Keyspace, Serial: f.cfg.Serial, DataCenter: f.cfg.DataCenter, AllowSingleReplica: f.cfg.AllowSingleReplica,
	}}
}
