package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// checkNodes checks the settings and the clock of every node. Only the settings need a permission.
func (a *admin) checkNodes(ctx context.Context, r *Report) {
	var denied atomic.Bool
	found := askEachNode(r, "settings", func(to cqlclient.Route) (map[string]string, string, error) {
		settings, id, err := a.ReadSettings(ctx, to, checkedSettings...)
		if cqlclient.CauseOf(err) == cqlclient.CauseDenied {
			denied.Store(true)
		}
		return settings, id, err
	})
	clocks := askEachNode(r, "clock", func(to cqlclient.Route) (sysschema.ClockOffset, string, error) { return a.ReadClock(ctx, to) })
	for i := range r.Nodes {
		n := &r.Nodes[i]
		if n.Settings, n.clock = found[n.ID], clocks[n.ID]; n.Settings != nil {
			a.checkNode(r, *n)
		}
	}
	a.checkClocks(r)
	a.checkPaxosVariants(r)
	if denied.Load() || slices.ContainsFunc(r.Nodes, requiresPassword) {
		a.checkAuthReplication(ctx, r)
	}
}

// askEachNode collects one answer per node id and lists the other nodes in r.Unchecked. Under a foreign host policy
// any node may answer a request, so it runs several rounds.
func askEachNode[T any](r *Report, what string, read func(cqlclient.Route) (T, string, error)) map[string]T {
	var mu sync.Mutex
	answers, errs := map[string]T{}, map[string]error{}
	missing := slices.Clone(r.Nodes)
	for range cqlclient.Attempts {
		var wg sync.WaitGroup
		for _, n := range missing {
			wg.Go(func() {
				answer, id, err := read(cqlclient.Route{Host: n.ID, Direct: true})
				mu.Lock()
				defer mu.Unlock()
				if errs[n.ID] = err; err == nil {
					answers[id] = answer
				}
			})
		}
		wg.Wait()
		missing = slices.DeleteFunc(missing, func(n Node) bool { _, ok := answers[n.ID]; return ok })
	}
	for _, n := range missing {
		err := cmp.Or(errs[n.ID], errors.New("no request reached it; use a session from Connect"))
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("%s of node %s: %v", what, n.Address, err))
	}
	return answers
}

func (a *admin) checkNode(r *Report, n Node) {
	subject := "node " + n.Address
	if len(n.Settings) == 0 {
		r.Unchecked = append(r.Unchecked, "settings of "+subject+": the node reports none")
		return
	}
	if v := n.Settings["paxos_variant"]; strings.Contains(v, "without_linearizable") {
		r.add(Error, subject, "paxos_variant is "+v, "reads are not linearizable, so two owners could hold one resource", "set it to v2")
	} else if v == "v1" {
		r.add(Warning, subject, "paxos_variant is v1", "ownership is not exclusive while nodes join or leave, and every request takes more round trips", "set it to v2, and run Paxos repairs")
	}
	if n.Settings["commitlog_sync"] == "periodic" {
		r.add(Warning, subject, "commitlog_sync is periodic", "a simultaneous power failure of a quorum loses the latest grants and accepted writes", "set it to batch or group")
	}
	if n.Settings["user_timestamps_enabled"] == "false" {
		r.add(Warning, subject, "user_timestamps_enabled is false", "journals, and sinks that use one, cannot start", "set it to true, or use a Fence")
	}
	if v := n.Settings[minTimestampGuardrail]; v != "" && v != "null" {
		r.add(Warning, subject, minTimestampGuardrail+" is "+v,
			"a journal is blocked if its owner crashes during a write and the next one comes later than that", minTimestampRemedy)
	}
	timing := a.cfg.Timing
	if d, ok := sysschema.ParseDuration(n.Settings["cas_contention_timeout"]); ok && d >= timing.RequestTimeout {
		r.add(Warning, subject, fmt.Sprintf("cas_contention_timeout is %v, not below Timing.RequestTimeout = %v", d, timing.RequestTimeout),
			"contended requests time out on the client and must be read back", "lower it, or raise RequestTimeout")
	}
	if d, ok := sysschema.ParseDuration(n.Settings["native_transport_timeout"]); ok && d > timing.TTL {
		r.add(Warning, subject, fmt.Sprintf("native_transport_timeout is %v, above Timing.TTL = %v", d, timing.TTL),
			"a queued renewal can extend a dead process's lease by that long", "lower it, or raise TTL")
	}
}

// checkClocks compares clocks pairwise.
func (a *admin) checkClocks(r *Report) {
	skew := a.cfg.Timing.Skew
	for i, n := range r.Nodes {
		for _, m := range r.Nodes[i+1:] {
			if d := n.clock.MinSkew(m.clock); d > skew {
				r.add(Error, fmt.Sprintf("nodes %s and %s", n.Address, m.Address),
					fmt.Sprintf("their clocks differ by at least %v, more than Timing.Skew = %v", d.Round(time.Millisecond), skew),
					"a lease can expire on one node while its owner still relies on it", "repair NTP, or raise Skew")
			}
		}
	}
}

func (a *admin) checkPaxosVariants(r *Report) {
	variants := map[string]bool{}
	for _, n := range r.Nodes {
		if v := n.Settings["paxos_variant"]; v != "" {
			variants[v] = true
		}
	}
	if len(variants) > 1 {
		r.add(Warning, "cluster", "paxos_variant differs between nodes: "+strings.Join(slices.Sorted(maps.Keys(variants)), ", "),
			"only the weakest variant's guarantees apply", "set it to v2 on every node")
	}
}

// checkAuthReplication warns if the logins have one replica, which is Cassandra's default for a cluster of any size.
func (a *admin) checkAuthReplication(ctx context.Context, r *Report) {
	if len(r.Nodes) < 3 {
		return
	}
	const subject = "keyspace system_auth"
	keyspace, err := a.ReadKeyspace(ctx, "system_auth")
	if err != nil {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("replication of %s: %v", subject, err))
		return
	}
	byDC, _ := sysschema.Replicas(keyspace)
	for _, dc := range slices.Sorted(maps.Keys(byDC)) {
		if n := byDC[dc]; n == 1 || n == 2 {
			r.add(Warning, subject, "it has "+binder.Plural(n, "replica")+inDataCenter(dc),
				"one failed node can stop a role's requests on all nodes", "raise it to 3, one replica at a time, "+repairAdvice)
		}
	}
}

func requiresPassword(n Node) bool {
	return strings.HasSuffix(cmp.Or(n.Settings["authenticator.class_name"], n.Settings["authenticator"]), "PasswordAuthenticator")
}

// checkedSettings are the server settings that affect ownership. Cassandra 5.0 has renamed authenticator.
var checkedSettings = []string{
	"paxos_variant", "commitlog_sync", "cas_contention_timeout", "native_transport_timeout", "user_timestamps_enabled",
	"authenticator", "authenticator.class_name", minTimestampGuardrail,
}
