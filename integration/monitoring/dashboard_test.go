//go:build linux

package monitoring

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const (
	leaderName = "cassandra-leader"
	setName    = "cassandra-shards"
	cappedName = "capped-shards"
	jobName    = "cassandra-job"
	workerName = "state"
)

var brisk = ownership.Timing{TTL: 12 * time.Second, RequestTimeout: 4 * time.Second}

// An incident takes two replicas through failures, and checks the dashboard after each step.
type incident struct {
	t *testing.T
	*fleet
	*viewer
	group           string
	leader, standby string // Before the failover.
}

func TestDashboardThroughAFailover(t *testing.T) {
	testutil.FullOnly(t)
	f := newFleet(t, brisk, leaderName, setName, cappedName, jobName, workerName)
	f.cassandra.StartedOnly(t, "freezes nodes")
	in := &incident{t: t, fleet: f, group: f.spec.App + "-" + workerName}
	in.startBeforePrometheus()
	in.checkHealth()
	in.breakTheWork()
	in.freezeTheLeader()
	in.thawTheLeader()
	in.freezeCassandra()
	in.checkEventCounts()
	in.quarantine()
	in.contend()
	in.killTheReplicas()
	in.restartInPlace()
	in.wantEveryQueryProven()
}

// startBeforePrometheus causes events before the first scrape, which increase() would miss.
func (in *incident) startBeforePrometheus() {
	testutil.Must(in.t, in.send(1, badValue))
	testutil.Must(in.t, in.send(20, "good"))
	in.start("a")
	in.awaitWork()
	in.addresses = map[string]string{"a": in.last(listeningMessage, "").Address}
	in.start("b")
	testutil.Until(in.t, patience, "b listens", func() bool { return in.last(listeningMessage, "").replica == "b" })
	in.addresses["b"] = in.last(listeningMessage, "").Address
	in.viewer = &viewer{t: in.t, prometheus: startPrometheus(in.t, in.addresses), panels: readPanels(in.t), proven: map[target]bool{}}
}

// shares is what the replicas own between the job's ticks.
func (in *incident) shares(replicas ...string) shown {
	want := shown{leaderName + " " + in.last(workedMessage, leaderName).replica: exactly(1)}
	share := exactly(partitions / float64(len(replicas)))
	for _, replica := range replicas {
		want[setName+" "+replica] = share
		want[cappedName+" "+replica] = exactly(1)
		want[in.spec.input()+" "+replica] = share
	}
	return want
}

func shardStates(failing, members float64) shown {
	want := shown{}
	for _, state := range []string{"starting", "failing", "stalled", "unowned"} {
		want[setName+" "+state] = exactly(0)
		want[cappedName+" "+state] = exactly(0)
	}
	want[setName+" failing"] = exactly(failing)
	want[cappedName+" unowned"] = exactly(partitions - members)
	return want
}

func (in *incident) timerDelays(delay span) shown {
	want := shown{}
	for partition := range partitions {
		want[fmt.Sprintf("%s %s/%d", in.group, in.spec.input(), partition)] = delay
	}
	return want
}

func (in *incident) tellAll(order string) {
	for _, replica := range in.replicas {
		replica.Tell(order)
	}
}

func (in *incident) checkHealth() {
	in.want(processesPanel, shown{"up": exactly(2), "down": exactly(0)})
	in.await(ownersPanel, latest, func() shown { return in.shares("a", "b") })
	margin := span{brisk.TTL.Seconds() / 2, brisk.WithDefaults().Usable().Seconds()}
	in.want(marginPanel, shown{"a": margin, "b": margin})
	latency := span{0.0005, brisk.RequestTimeout.Seconds()}
	in.want(renewalsPanel, shown{"a": latency, "b": latency})
	in.want(lagPanel, shown{in.group: exactly(0)})
	in.want(stalledPanel, shown{in.group: exactly(0)})
	in.want(timersPanel, in.timerDelays(span{0, 5}))
	in.want(shardsPanel, shardStates(0, 2))
	in.want(jobsPanel, shown{jobName: exactly(0)})
	in.want(quarantinesPanel, shown{})
	in.wantTotals(deadLettersPanel, func() shown { return shown{"a": exactly(partitions)} })
}

// Both replicas report the failing shard, the job and the group's lag, which must each count once.
func (in *incident) breakTheWork() {
	in.tellAll(breakOrder)
	in.want(shardsPanel, shardStates(1, 2))
	testutil.Must(in.t, in.send(5, "good"))
	in.want(lagPanel, shown{in.group: exactly(5 * partitions)})
	in.want(stalledPanel, shown{in.group: {1, patience.Seconds()}})
	in.want(timersPanel, in.timerDelays(span{6, 2 * patience.Seconds()}))
	period := brisk.RequestTimeout.Seconds()
	in.want(jobsPanel, shown{jobName: {3 * period, 2 * patience.Seconds()}})
	in.await(jobsPanel, latest, func() shown {
		idle := time.Since(in.last(workedMessage, jobName).Time).Seconds()
		return shown{jobName: {idle - 2*period, idle + period/2}}
	})
}

func (in *incident) freezeTheLeader() {
	in.leader, in.standby = "a", "b"
	if in.last(workedMessage, leaderName).replica == "b" {
		in.leader, in.standby = "b", "a"
	}
	in.replicas[in.leader].Freeze()
	in.want(processesPanel, shown{"up": exactly(1), "down": exactly(1)})
	in.await(restorePanel, latest, func() shown { return shown{in.group: exactly(max(1, in.totals(restorePanel)[in.standby]))} })
	in.replicas[in.standby].Tell(repairOrder)
	in.await(ownersPanel, latest, func() shown { return in.shares(in.standby) })
	in.want(tenuresPanel, shown{in.standby: exactly(2*partitions + 2)})
	in.want(restorePanel, shown{in.group: exactly(0)})
	in.want(lagPanel, shown{in.group: exactly(0)})
	in.want(shardsPanel, shardStates(0, 1))
}

// The former leader's work still waits for the repair, and then writes.
func (in *incident) thawTheLeader() {
	in.replicas[in.leader].Thaw()
	in.replicas[in.leader].Tell(repairOrder)
	testutil.Until(in.t, patience, "the late write is refused", func() bool { return in.totals(writesPanel)["expired"] > 0 })
}

func (in *incident) freezeCassandra() {
	testutil.Must(in.t, in.cassandra.Node(0).Freeze())
	testutil.Must(in.t, in.cassandra.Node(1).Freeze())
	anything := span{optional, brisk.TTL.Seconds()}
	in.want(marginPanel, shown{in.standby: exactly(0), in.leader: anything})
	testutil.Until(in.t, patience, "the outage is reported", func() bool { return in.totals(troublePanel)["outage"] > 0 })
	testutil.Must(in.t, in.cassandra.Heal(in.t.Context()))
	// A wide time range must not hide the dip.
	in.await(marginPanel, view{step: time.Hour}, func() shown { return shown{in.standby: exactly(0), in.leader: anything} })
}

// Events continue, so each total must lie between the replicas' own counts before and after the query.
func (in *incident) checkEventCounts() {
	for title, required := range map[string][]string{
		changesPanel: {"held", "released", "suspect"},
		writesPanel:  {"expired"},
		unknownPanel: {"renew"},
		troublePanel: {"job", "work_failed", "outage"},
	} {
		before := in.totals(title)
		for _, series := range required {
			if before[series] == 0 {
				in.t.Errorf("%s: the incident has caused no %s, only %v", title, series, before)
			}
		}
		in.wantTotals(title, func() shown {
			want := shown{}
			for series, after := range in.totals(title) {
				want[series] = span{before[series], after}
			}
			return want
		})
	}
	in.await(restoreTimePanel, view{step: time.Hour}, func() shown {
		restores := in.totals(restoreTimePanel)
		mean := restores["seconds"] / restores["count"]
		return shown{"mean": {mean * 0.999, mean * 1.001}}
	})
}

func (in *incident) quarantine() {
	in.tellAll(quarantineOrder)
	testutil.Until(in.t, patience, "both reports are scraped", func() bool {
		reports, _ := in.query(`tenure_quarantined{job="`+job+`"}`, time.Second, 0)
		return len(reports) == 2
	})
	in.want(quarantinesPanel, shown{"fatal/3": exactly(1)})
}

func (in *incident) contend() {
	in.want(lockCallsPanel, shown{})
	in.tellAll(contendOrder)
	anyRate := span{0.001, 100}
	in.want(lockCallsPanel, shown{"acquired": anyRate, "busy": anyRate})
	in.want(lockTimesPanel, shown{"wait": {0.0001, 0.1}, "hold": {lockHold.Seconds() * 0.9, 2.5}})
}

// Dead processes own nothing, but their events remain.
func (in *incident) killTheReplicas() {
	for _, replica := range in.replicas {
		replica.Kill()
	}
	in.want(processesPanel, shown{"up": exactly(0), "down": exactly(2)})
	for _, title := range []string{ownersPanel, tenuresPanel, marginPanel, lagPanel} {
		in.want(title, shown{})
	}
	in.wantTotals(deadLettersPanel, func() shown { return shown{"a": exactly(partitions)} })
}

// The new process has the same series, and its counter reaches the same value. One bar spans the restart.
func (in *incident) restartInPlace() {
	clear(in.replicas)
	testutil.Must(in.t, in.send(1, badValue))
	testutil.Must(in.t, in.send(1, "good"))
	in.spec.Features = []string{workerName}
	restarted := time.Now()
	in.start("a")
	in.awaitWork()
	in.await(deadLettersPanel, view{step: time.Since(restarted).Round(time.Second) + 30*time.Second}, func() shown {
		return shown{"a": exactly(partitions)}
	})
}
