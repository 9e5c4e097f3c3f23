package overview

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/jobstatus"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	// overdueAfter outlasts a failover, and the start of a process by cron.
	overdueAfter = time.Minute
	// handover is how long work may be unowned while it moves between running processes, which learn of it by a heartbeat.
	handover = 4 * time.Second
)

// renamedWork is part of the advice to start a service, because two groups that do the same work would do it twice.
const renamedWork = `if the work was renamed or retired, do not start it, but see "Retire or rename work" in docs/repairs.md`

const noProcess = "no process runs; " + renamedWork + "; otherwise start the service, or read in its log why it has stopped"

const crashLoop = "processes keep crashing soon after they start this work; read in their logs why, and check their memory limits"

// afterHandover repeats read while some work is unowned although processes run. It leaves the last read enough time.
func afterHandover(ctx context.Context, read func() (rows []Row, processes int, _ error)) ([]Row, error) {
	deadline, _ := ctx.Deadline()
	end := time.Now().Add(min(handover, time.Until(deadline)/2))
	isUnowned := func(row Row) bool { return row.State == stateUnowned }
	for {
		rows, processes, err := read()
		left := time.Until(end)
		if processes == 0 || !slices.ContainsFunc(rows, isUnowned) || left <= 0 || retry.Sleep(ctx, min(left, time.Second)) != nil {
			return rows, err
		}
	}
}

// collect returns the items before the first error, and that error.
func collect[T any](sequence iter.Seq2[T, error]) (items []T, _ error) {
	for item, err := range sequence {
		if err != nil {
			return items, err
		}
		items = append(items, item)
	}
	return items, nil
}

// processesRow is healthy even without a session, because nothing records whether a lock should be held.
func processesRow(kind, name string, processes int) Row {
	row := Row{Kind: kind, Name: name, Health: Healthy, State: "running", Processes: processes}
	if processes == 0 {
		row.State = stateIdle
	}
	return row
}

func (s scope) readSets(ctx context.Context, sets []backend.SetLocation) {
	backend.ForEach(sets, func(_ int, set backend.SetLocation) {
		s := s.in(set.Group)
		rows, err := afterHandover(ctx, func() ([]Row, int, error) { return s.readSet(ctx, set) })
		s.add(rows...)
		s.addUnknown(kindSet, set.Name, err)
	})
}

var shardAdvice = map[shard.State]string{
	shard.Failing: "repair the cause, and the work is retried",
	shard.Stalled: "the work ignores its cancellation, so restart its process",
	shard.Unowned: "no member has taken the shard; start more members, or check their states and MaxShards",
}

// viewKeeper keeps the view of a Router, which has more details than the Router exports.
type viewKeeper struct {
	shard.Backend
	view shardset.View
}

func (k *viewKeeper) Observe(ctx context.Context, name string) (_ shardset.View, err error) {
	k.view, err = k.Backend.Observe(ctx, name)
	return k.view, err
}

// ownersConditions returns what the owner of each shard reports.
func ownersConditions(view shardset.View) map[int]supervise.Condition {
	conditions := map[int]supervise.Condition{}
	for _, m := range view.Members() {
		for number, c := range m.Report.Conditions(view.Size()) {
			if view.Route(number).Owner == m.Owner {
				conditions[number] = c
			}
		}
	}
	return conditions
}

func (s scope) readSet(ctx context.Context, set backend.SetLocation) (rows []Row, members int, _ error) {
	store := &viewKeeper{Backend: set.Store}
	router, err := shard.NewRouter(ctx, store, set.Name)
	if err != nil {
		return nil, 0, err
	}
	defer router.Close(ctx)
	members = len(router.Members())
	suspects, err := store.view.(shardset.CrashReader).Suspects(ctx)
	conditions := ownersConditions(store.view)
	for number, status := range router.Statuses() {
		row := Row{Kind: kindShard, Name: fmt.Sprint(set.Name, "/", number), Health: Problem, State: string(status.State), Owner: status.Owner.String(), parent: set.Name}
		switch {
		case conditions[number].Quarantined:
			row.State = "quarantined"
			row.cause = crashLoop
			row.Reason = status.Error + "; deploy a fix, or repair the cause and then end the quarantine with the next command"
			row.Next = s.command("revoke", row.Name)
		case suspects[number] && status.Error == "":
			row.State = stateCrashing
			row.Reason = crashLoop
			row.Next = s.command("status shards", set.Name)
		case conditions[number].Slow:
			row.State = "slow"
			row.Reason = "Load has run for more than a minute; check what the owner waits for"
			row.Next = s.command("status shards --routes", set.Name)
		case status.State == shard.Running, status.State == shard.Starting:
			row.Health = Healthy
		case members == 0:
			row.Reason = noProcess
			row.Next = s.command("status shards", set.Name)
		case status.State == shard.Unowned:
			row.Reason = shardAdvice[status.State]
			row.Next = s.command("status shards", set.Name)
		default:
			row.Reason = cmp.Or(status.Error, "the shard does not run") + "; " + shardAdvice[status.State]
			row.Next = s.command("status shards --routes", set.Name)
		}
		rows = append(rows, row)
	}
	return rows, members, err
}

func (s scope) readJobs(ctx context.Context, o ownership.Observer) error {
	rows, err := jobstatus.Observed(ctx, o, s.group, nil)
	s.addJobs(rows)
	return err
}

func (s scope) addJobs(rows []jobstatus.Row) {
	for _, job := range rows {
		s.add(s.jobRow(job))
	}
}

func (s scope) jobRow(job jobstatus.Row) Row {
	row := Row{Kind: kindJob, Name: job.Job, Health: Problem, State: job.State, Owner: job.Owner}
	if job.Result == jobs.Running {
		row.Running = int64(max(0, time.Since(job.Started)) / time.Second)
	}
	retrying := job.Result == jobs.Running && job.Failures > 0
	next := "status jobs"
	switch overdue := time.Duration(job.Overdue) * time.Second; {
	case job.State == jobstatus.UnreadableState:
		row.Health = Unknown
		row.State = string(Unknown)
		row.Reason = job.Error
	case !job.Paused.IsZero():
		row.State = "paused"
		row.Reason = "an operator has paused the job; resuming it skips the ticks that passed during the pause"
		next = "job resume"
	case job.IsAhead(time.Now()):
		row.State = "ahead"
		row.Reason = job.Error
	case job.Result == jobs.Failed, job.MetOutage && job.Result != jobs.Unknown, retrying && job.Error != "":
		row.State = string(jobs.Failed)
		row.Reason = cmp.Or(job.Error, "the last attempt has failed") + "; see the owner's log, and repair the cause"
	case job.Result == jobs.Unknown:
		row.State = "crashed"
		row.Reason = "the owner lost the lock without recording a result; see its log, and check that the service or crontab runs"
	case retrying:
		row.State = "crashed"
		row.Reason = "an earlier attempt has not completed, and its retry still runs; see the log of the previous owner"
	case overdue <= overdueAfter:
		row.Health = Healthy
		return row
	case job.Result == jobs.Running:
		row.State = "overdue"
		row.cause = "still runs"
		row.Reason = fmt.Sprintf("the job is %v late, and attempt %d still runs; check what the owner waits for", overdue, job.Attempts)
	default:
		row.State = "overdue"
		row.cause = noProcess
		row.Reason = fmt.Sprintf("the job is %v late, and no process runs it; %s; otherwise start its service, or check its crontab", overdue, renamedWork)
	}
	row.Next = s.command(next, job.Job)
	return row
}
