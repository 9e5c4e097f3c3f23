//go:build linux

package upgrade_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// TestVersionsShareJobRecords lets each version continue from the records that the other has written.
func TestVersionsShareJobRecords(t *testing.T) {
	onBothBackends(t, func(t *testing.T, b backend) {
		inBothOrders(t, b.released, b.current, func(t *testing.T, first, second command) {
			d := &deployment{T: t}
			d.checkRetriedTick(b, first, second, first)
			d.checkMissedTicks(b, first, second, first)
		})
	})
}

// runOnce runs a script as a job, and returns its output and exit status.
func (d *deployment) runOnce(version command, job, schedule, script string) (string, int) {
	cmd := d.tenure(version.with("run", "--queue", "--once-per", schedule, job, "--", "sh", "-c", script))
	out, _ := cmd.Output() // The status is -1 if the command did not start.
	return string(out), cmd.ProcessState.ExitCode()
}

func (d *deployment) checkRetriedTick(b backend, first, second, third command) {
	job := uniqueName()
	yearly := fmt.Sprintf("0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month()) // No tick comes during the test.
	tick, status := d.runOnce(first, job, yearly, `echo "$TENURE_TICK"; exit 7`)
	if status != 7 {
		d.Fatalf("the failing run exited with %d", status)
	}
	failed := row{"state": "failed", "tick": strings.TrimSpace(tick), "attempts": 1, "error": "exit status 7"}
	d.awaitShown(b.commands, having(failed), "status", "jobs", job)

	if again, status := d.runOnce(second, job, yearly, `echo "$TENURE_TICK"`); again != tick || status != 0 {
		d.Fatalf("the other version ran tick %q with status %d, want the failed tick %q", again, status, tick)
	}
	d.awaitShown(b.commands, having(row{"state": "completed", "tick": failed["tick"], "attempts": 2}), "status", "jobs", job)

	if out, status := d.runOnce(third, job, yearly, "echo repeated"); out != "" || status != 0 {
		d.Errorf("a completed tick printed %q with status %d", out, status)
	}
}

// checkMissedTicks checks that each version adds to the other's total.
func (d *deployment) checkMissedTicks(b backend, first, second, third command) {
	job := uniqueName()
	run := func(version command) (tick time.Time, missed int64) {
		out, status := d.runOnce(version, job, "1s", `printf %s "$TENURE_TICK"`)
		tick, err := time.Parse(time.RFC3339, out)
		if err != nil || status != 0 {
			d.Fatalf("the run printed %q with status %d", out, status)
		}
		shown := d.awaitShown(b.commands, having(row{"state": "completed", "tick": out}), "status", "jobs", job)
		missed, err = shown["missed"].(json.Number).Int64()
		testutil.Must(d, err)
		return tick, missed
	}
	previous, total := run(first)
	for _, version := range []command{second, third} {
		time.Sleep(time.Until(previous.Add(2 * time.Second))) // The tick after the previous one is then missed.
		tick, missed := run(version)
		total += int64(tick.Sub(previous)/time.Second) - 1
		if missed != total {
			d.Fatalf("the record counts %d missed ticks, want %d", missed, total)
		}
		previous = tick
	}
}

// A released command has written the record, and continues from the current one's.
func TestAMovedJobRunsOnceADay(t *testing.T) {
	onBothBackends(t, func(t *testing.T, b backend) {
		d := &deployment{T: t}
		d.checkMovedJob(b.released, b.current, b.released)
	})
}

// checkMovedJob runs a daily job with the first command. The others have a later time of day, which has passed too.
func (d *deployment) checkMovedJob(first command, others ...command) {
	job := uniqueName()
	daily := func(ago time.Duration) string {
		tick := time.Now().UTC().Add(-ago)
		return fmt.Sprintf("CRON_TZ=UTC %d %d * * *", tick.Minute(), tick.Hour())
	}
	moved := daily(3 * time.Hour)
	if out, status := d.runOnce(first, job, daily(9*time.Hour), "echo ran"); out != "ran\n" || status != 0 {
		d.Fatalf("the first run printed %q with status %d", out, status)
	}
	for _, version := range others {
		if out, status := d.runOnce(version, job, moved, "echo ran"); out != "" || status != 0 {
			d.Errorf("%s printed %q with status %d", version[0], out, status)
		}
	}
}

// TestJobRecords shares a group's only slot between a released process and current ones that run a scheduled job. The
// released process reads the job's records and their tombstones, both at its start and while it runs.
func TestJobRecords(t *testing.T) {
	cluster.FullOnly(t)
	commit := child.PreviousRelease(t)
	released, _ := build(t, commit, "elector")
	brokers := kafkaBrokers(t)
	t.Parallel()
	d := &deployment{T: t, name: fmt.Sprint("jobs-", commit, "-", time.Now().Unix())}
	seeds := kgo.SeedBrokers(brokers...)
	cfg := kafka.Config{Group: d.name, AllowSingleReplica: cluster.OnOneNode(), Slots: 1, Owner: "scheduler", Timing: ownership.Timing{TTL: 6 * time.Second}} // as in the elector
	testutil.Await(d, patience, func() error { return kafka.CreateClaimsTopic(t.Context(), cfg, seeds) })
	testutil.Await(d, patience, func() error { return kafka.CreateSlotsTopic(t.Context(), cfg, seeds) })
	job := &tickLog{d: d}

	stop := job.start(cfg, seeds)
	job.awaitRuns(3) // A job's third write is the first with a tombstone.
	cmd := d.program(released, d.name, "1", strings.Join(brokers, ","))
	elector := d.follow(cmd)
	d.awaitEvent(elector, "started")
	job.awaitRuns(3)
	stop()
	before := job.list()
	elected := ownership.Token(d.awaitEvent(elector, "elected").number)
	if last := before[len(before)-1].token; elected <= last {
		t.Errorf("the released process has token %d after the job's %d", elected, last)
	}

	job.start(cfg, seeds)
	elector.End(syscall.SIGTERM)
	if !cmd.ProcessState.Success() {
		t.Errorf("the released process ended with %v", cmd.ProcessState)
	}
	job.awaitRuns(3)
	runs := job.list()
	if next := runs[len(before)].token; next <= elected {
		t.Errorf("the job has token %d after the released process's %d", next, elected)
	}
	for i := 1; i < len(runs); i++ {
		if runs[i].tick.Before(runs[i-1].tick) { // A rebalance can interrupt a run, whose tick then runs again.
			t.Errorf("tick %v ran after tick %v", runs[i].tick, runs[i-1].tick)
		}
	}
}

// tickLog is a scheduled job that notes its runs.
type tickLog struct {
	d    *deployment
	mu   sync.Mutex
	runs []jobRun
}

type jobRun struct {
	tick  time.Time
	token ownership.Token
}

// start runs the job in a new member of the group, until the test ends or stop is called.
func (l *tickLog) start(cfg kafka.Config, seeds kgo.Opt) (stop func()) {
	own, err := kafka.New(l.d.Context(), cfg, seeds)
	testutil.Must(l.d, err)
	var running sync.WaitGroup
	running.Go(func() {
		_ = schedule.Run(context.Background(), own, schedule.Job{Name: "job", Schedule: schedule.Every(500 * time.Millisecond), Run: l.note})
	})
	stop = func() {
		_ = own.Close(context.Background())
		running.Wait()
	}
	l.d.Cleanup(stop)
	return stop
}

func (l *tickLog) note(_ context.Context, t *ownership.Tenure, tick time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs = append(l.runs, jobRun{tick: tick, token: t.Token()})
	return nil
}

func (l *tickLog) list() []jobRun {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.runs)
}

// awaitRuns waits for count more runs.
func (l *tickLog) awaitRuns(count int) {
	l.d.Helper()
	want := len(l.list()) + count
	testutil.Await(l.d, patience, func() error {
		if got := len(l.list()); got < want {
			return fmt.Errorf("the job has run %d times, want %d", got, want)
		}
		return nil
	})
}
