package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

func TestSteeringAJobFromCron(t *testing.T) {
	onEachBackend(t, func(c cli) {
		flag, _ := daily()
		for _, action := range []string{"pause", "resume", "run", "forget"} {
			c.want(console.ExitFailed, `no job "job"`, "job", action, "job")
			c.want(console.ExitUsage, "", "job", action, "")
		}
		c.want(1, "", "run", flag, "job", "--", "false")
		c.want(console.ExitFailed, "start its command by hand without --once-per", "job", "run", "job")
		c.want(0, "paused", "job", "pause", "job")
		c.wantSilence("run", flag, "job", "--", "echo", "ran")
		if row := c.jobStatus("job"); row.State != "paused" || row.Result != jobs.Failed || row.Overdue != 0 || row.Paused.IsZero() {
			c.Errorf("during a pause: %+v", row)
		}
		c.want(0, "failed", "job", "resume", "job")
		c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")

		c.want(0, "forgotten", "job", "forget", "job")
		c.want(0, "forgotten", "job", "forget", "job")
		c.want(console.ExitFailed, "no such job", "job", "pause", "job")
		c.want(console.ExitFailed, `no job "job"`, "status", "jobs", "job")
		c.wantSilence("--json", "status", "jobs")
		c.wantSilence("run", flag, "job", "--", "echo", "again")
		c.want(0, "new", "status", "jobs", "job")
	})
}

func TestOncePerAfterAMoveToAnHourThatHasPassed(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	flag, _ := daily()
	c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
	later := time.Now().UTC().Add(-time.Hour).Truncate(time.Minute)
	moved := fmt.Sprintf("--once-per=CRON_TZ=UTC %d %d * * *", later.Minute(), later.Hour())
	c.want(0, "this schedule counts from", "run", moved, "job", "--", "false")
	c.wantSilence("run", moved, "job", "--", "false")
	if row := c.jobStatus("job"); !row.Next.Equal(later.Add(24*time.Hour)) || row.Missed != 0 {
		t.Errorf("after the move: %+v", row)
	}
}

func TestOncePerRunsTheFirstTickOfANewSchedule(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	flag, _ := daily()
	c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
	c.want(0, "ran", "run", "--once-per=2s", "job", "--", "echo", "ran")
	if row := c.jobStatus("job"); row.Missed > 100 { // A slow start misses a few ticks, and half a day has thousands.
		t.Errorf("after the change: %+v", row)
	}
}

func TestStatusShowsAResumedJobWithoutAProcessAsOverdue(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	c.want(0, "ran", "run", "--once-per=1s", "job", "--", "echo", "ran")
	next := c.jobStatus("job").Next
	c.want(0, "paused", "job", "pause", "job")
	time.Sleep(time.Until(next))
	c.want(0, "completed", "job", "resume", "job")
	testutil.Until(t, patience, "the job is overdue", func() bool { return c.jobStatus("job").Overdue > 0 })
}

// serve runs yearly jobs until the test ends.
func serve(t *testing.T, own ownership.Ownership, work func(context.Context, *ownership.Tenure, time.Time) error, names ...string) {
	var running sync.WaitGroup
	for _, name := range names {
		running.Go(func() {
			_ = schedule.Run(context.Background(), own, schedule.Job{Name: name, Schedule: schedule.Every(365 * 24 * time.Hour), Run: work})
		})
	}
	t.Cleanup(func() {
		_ = own.Close(context.Background())
		running.Wait()
	})
}

func (c cli) awaitJob(name string) {
	testutil.Until(c.T, patience, "the job is stored", func() bool {
		var out transcript
		return c.execute(c.Context(), []string{"status", "jobs", name}, strings.NewReader(""), &out, &out) == 0
	})
}

func TestJobRunWithdrawsItsRequestAfterAHangup(t *testing.T) {
	t.Parallel()
	c, _, db := onCassandra(t)
	own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "service", AllowSingleReplica: true, Hooks: ownership.Hooks{}})
	testutil.Must(t, err)
	serve(t, own, func(context.Context, *ownership.Tenure, time.Time) error { return nil }, "job")
	c.awaitJob("job")
	testutil.Must(t, own.Close(t.Context()))

	request := exec.CommandContext(t.Context(), "/proc/self/exe")
	request.Args = slices.Concat([]string{"tenure"}, c.flags, []string{"job", "run", "job"})
	testutil.Must(t, request.Start())
	testutil.Until(t, patience, "the run is requested", func() bool { return !c.jobStatus("job").Requested.IsZero() })
	testutil.Must(t, request.Process.Signal(syscall.SIGHUP))
	err = request.Wait()
	if row := c.jobStatus("job"); !row.Requested.IsZero() {
		t.Errorf("after %v: %+v", err, row)
	}
}

func TestJobRunOnKafka(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	ran := make(chan string, 10)
	for _, group := range []string{"app", "other"} {
		own, err := kafka.Open(t.Context(), kafka.Config{Group: group, Owner: group, AllowSingleReplica: true, Hooks: ownership.Hooks{}}, fake.options()...)
		testutil.Must(t, err)
		serve(t, own, func(_ context.Context, _ *ownership.Tenure, id time.Time) error {
			ran <- group + " " + jobs.Format(id)
			return nil
		}, "job")
		cli{T: t, flags: append([]string{"--group", group}, c.flags...)}.awaitJob("job")
	}
	c.want(console.ExitUsage, "choose one with --group: app, other", "job", "run", "job")
	out := c.want(0, "manual", "--group=app", "job", "run", "job")
	if t.Failed() {
		return
	}
	if group, id, _ := strings.Cut(<-ran, " "); group != "app" || !strings.Contains(out, "the run has the id "+id) {
		t.Errorf("group %s ran %s after:\n%s", group, id, out)
	}
}

// A scan of the grants reads a row for each name that was ever locked, and only the listing of all holders needs one.
func TestCommandsScanOnlyTheTableThatTheyList(t *testing.T) {
	t.Parallel()
	c, fake, db := onCassandra(t)
	own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "service", AllowSingleReplica: true, Hooks: ownership.Hooks{}})
	testutil.Must(t, err)
	serve(t, own, func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
		<-ctx.Done()
		return nil
	}, "job")
	c.awaitJob("job")
	c.want(0, "running,manual", "job", "run", "job")

	c.want(0, "", "status", "shards") // The first use of a table repairs it.

	var scanned sync.Map
	fake.Observe(func(r cqlfake.Request) {
		for _, s := range r.Statements {
			if s.Keyspace == "app" && strings.HasPrefix(s.Text, "SELECT") && !strings.Contains(s.Text, "WHERE") {
				scanned.Store(s.Table, true)
			}
		}
	})
	for args, want := range map[string]string{
		"status jobs": cqlname.JobTable, "status jobs job": "", "job pause job": "", "job resume job": "", "holder job": "", "history job": "",
		"members": cqlname.SessionTable, "status shards": cqlname.ShardTable, "run other -- true": "", "revoke other": "",
	} {
		scanned.Clear()
		c.want(0, "", strings.Fields(args)...)
		var got string
		for table := range scanned.Range {
			got += table.(string)
		}
		if got != want {
			t.Errorf("%s scans %q, want %q", args, got, want)
		}
	}
}

func TestJobRunFailsIfEveryGroupHasForgottenTheJob(t *testing.T) {
	t.Parallel()
	c, _ := onKafka(t)
	for _, group := range []string{"--group=app", "--group=other"} {
		c.want(0, "", group, "run", "--queue", "--once-per=24h", "job", "--", "true")
		c.want(0, "forgotten", group, "job", "forget", "job")
	}
	c.want(1, "no such job", "job", "run", "job")
}
