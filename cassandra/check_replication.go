package cassandra

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/leasestore"
	"github.com/tenure-go/tenure/cassandra/internal/replication"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/ownership"
)

// repairAdvice follows any advice to add replicas. New replicas are empty, and two of three form a quorum.
const repairAdvice = "with nodetool repair --full on every node after each step"

func (a *admin) checkKeyspace(r *Report, s clusterInfo) {
	subject := "keyspace " + a.cfg.Keyspace
	if !s.keyspace.Durable {
		r.add(Error, subject, "durable_writes is false", "a crash can lose grants and accepted writes", "ALTER KEYSPACE … WITH durable_writes = true")
	}
	byDC, known := sysschema.Replicas(s.keyspace)
	if !known {
		r.Unchecked = append(r.Unchecked, "replication of "+subject+": its class is "+s.keyspace.Replication["class"])
		return
	}
	deciding, nodes := 0, map[string]int{}
	for _, n := range s.nodes {
		nodes[n.DataCenter]++
		nodes[""]++
	}
	for _, dc := range slices.Sorted(maps.Keys(byDC)) {
		if a.cfg.Serial == gocql.LocalSerial && dc != a.cfg.DataCenter {
			continue // not part of the Paxos quorum
		}
		deciding += byDC[dc]
		if n := byDC[dc]; n > 0 && nodes[dc] < n/2+1 {
			r.add(Error, subject, fmt.Sprintf("it needs %s%s but has %s", binder.Plural(n, "replica"), inDataCenter(dc), binder.Plural(nodes[dc], "node")),
				"a quorum is impossible", "add nodes, or lower the replication one replica at a time, with a full repair before each step")
		}
	}
	_, simple := byDC[""]
	switch {
	case a.cfg.Serial == gocql.LocalSerial && simple:
		r.add(Error, subject, "its replication is SimpleStrategy", "LOCAL_SERIAL needs replicas placed by data centre", "switch to NetworkTopologyStrategy while all nodes are in one rack, so that no replica moves, and run a full repair")
		return
	case a.cfg.Serial == gocql.LocalSerial && byDC[a.cfg.DataCenter] == 0:
		r.add(Error, subject, fmt.Sprintf("it has no replica in DataCenter %q", a.cfg.DataCenter), "a local quorum is impossible", "replicate the keyspace there and run nodetool rebuild before any process starts, or choose one of "+strings.Join(slices.Sorted(maps.Keys(byDC)), ", "))
		return
	case a.cfg.Serial == gocql.Serial && len(byDC) > 1:
		r.add(Warning, subject, fmt.Sprintf("%d replicas in %d data centres form one quorum", deciding, len(byDC)),
			fmt.Sprintf("%d of them must be up, and every request crosses data centres", deciding/2+1), "choose LOCAL_SERIAL and one data centre if its loss may stop ownership")
	}
	switch {
	case deciding == 1 && !a.cfg.AllowSingleReplica:
		r.add(Error, subject, "it has one replica", "losing one disk loses the grants and fences", "raise it to 2 and then to 3, "+repairAdvice+"; or, for development, set "+a.fieldPrefix+"AllowSingleReplica in every process")
	case deciding == 2:
		r.add(Warning, subject, "it has two replicas", "a quorum needs both, so one failed node stops all writes", "run a full repair, raise it to 3, and repair again")
	}
}

// checkRepaired reports a change for which claims wait.
func (a *admin) checkRepaired(ctx context.Context, r *Report) {
	change, err := leasestore.Unrepaired(ctx, a.guardConfig())
	if err != nil {
		r.Unchecked = append(r.Unchecked, "changes of the replication: "+err.Error())
	}
	if change == nil {
		return
	}
	subject := "keyspace " + a.cfg.Keyspace
	problem := fmt.Sprintf("its replication has changed from %v to %v", change.Before, change.Current)
	if change.QuorumRemoved {
		r.add(Error, subject, problem, replication.RemovedQuorumRisk, replication.RemovedQuorumRemedy)
		return
	}
	r.add(Warning, subject, problem, "the next claim first repairs Tenure's tables, and waits while a replica is down",
		"run a full repair for your own tables, and start a process while all nodes are up")
}

func inDataCenter(dc string) string {
	if dc == "" {
		return ""
	}
	return " in " + dc
}

// checkReplication rejects a replication factor above the number of nodes, which the server would accept.
func (a *admin) checkReplication(nodes []Node) error {
	in := map[string]int{}
	for _, n := range nodes {
		in[n.DataCenter]++
	}
	var errs []error
	for _, dc := range slices.Sorted(maps.Keys(a.cfg.Replication)) {
		switch n := a.cfg.Replication[dc]; {
		case len(nodes) == 0 || n <= in[dc]: // an empty list means that the nodes are unknown
		case in[dc] == 0:
			errs = append(errs, ownership.Invalid("Replication", fmt.Sprintf("%q: %d", dc, n), "must name data centres that have nodes",
				"use "+strings.Join(slices.Sorted(maps.Keys(in)), ", ")))
		default:
			remedy := "lower it, or add nodes first"
			if in[dc] == 1 {
				remedy = "add nodes first, or, for development, use 1 and set AllowSingleReplica in the Config of every process"
			}
			errs = append(errs, ownership.Invalid("Replication", fmt.Sprintf("%q: %d", dc, n),
				fmt.Sprintf("must be at most %d, the number of nodes there", in[dc]), remedy))
		}
	}
	return errors.Join(errs...)
}
