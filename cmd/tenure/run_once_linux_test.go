package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/jobstatus"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// daily returns a schedule whose ticks are half a day away, and its last tick.
func daily() (flag, tick string) {
	last := time.Now().UTC().Add(-12 * time.Hour).Truncate(time.Minute)
	return fmt.Sprintf("--once-per=CRON_TZ=UTC %d %d * * *", last.Minute(), last.Hour()), jobs.Format(last)
}

func onEachBackend(t *testing.T, test func(cli)) {
	t.Parallel()
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		c, _, _ := onCassandra(t)
		test(c)
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		c, _ := onKafka(t)
		test(c)
	})
}

func (c cli) jobStatus(name string) (row jobstatus.Row) {
	c.Helper()
	testutil.Must(c.T, json.Unmarshal([]byte(c.want(0, "", "--json", "status", "jobs", name)), &row))
	return row
}

func (c cli) wantSilence(args ...string) {
	c.Helper()
	if out := c.want(0, "", args...); out != "" {
		c.Errorf("%q printed %q", args, out)
	}
}

func TestOncePer(t *testing.T) {
	onEachBackend(t, func(c cli) {
		flag, tick := daily()
		c.want(0, "JOB", "status", "jobs")
		c.want(3, tick, "run", flag, "job", "--", "sh", "-c", "echo $TENURE_TICK; exit 3")
		if row := c.jobStatus("job"); row.State != "failed" || row.Error != "exit status 3" || row.Overdue < 12*60*60 {
			c.Errorf("after a failure: %+v", row)
		}
		log := filepath.Join(c.TempDir(), "log")
		var hosts sync.WaitGroup
		for range 3 {
			hosts.Go(func() { c.wantSilence("run", flag, "job", "--", "sh", "-c", `echo $TENURE_TICK >>"$0"`, log) })
		}
		hosts.Wait()
		c.wantSilence("run", flag, "job", "--", "echo", "again")
		if runs, err := os.ReadFile(log); string(runs) != tick+"\n" {
			c.Errorf("runs: %q (%v), want one for %s", runs, err, tick)
		}
		row := c.jobStatus("job")
		if row.State != "completed" || row.Attempts != 2 || row.Overdue != 0 || row.Error != "" || row.Next.Sub(row.Tick) != 24*time.Hour {
			c.Errorf("after a success: %+v", row)
		}
		c.want(0, "completed", "status", "jobs")
		c.want(console.ExitFailed, `no job "other"`, "status", "jobs", "job", "other")
	})
}

func TestOncePerAtMostOnce(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	flag, _ := daily()
	c.want(1, "", "run", flag, "--at-most-once", "job", "--", "false")
	c.wantSilence("run", flag, "--at-most-once", "job", "--", "echo", "again")
	c.want(0, "failed", "status", "jobs")
}

func TestOncePerAfterACrash(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, extra := range [][]string{nil, {"--at-most-once"}} {
		t.Run(fmt.Sprint(extra), func(t *testing.T) {
			t.Parallel()
			c, _, _ := onCassandra(t)
			flag, tick := daily()
			flags := append([]string{flag}, extra...)
			j := c.startScript("sleep 60 & "+printIDs+"; wait", append(flags, shortTTL(t))...)
			c.want(0, "running", "status", "jobs")
			testutil.Must(t, j.Process.Signal(syscall.SIGKILL))
			testutil.Until(t, patience, "the crash is shown", func() bool {
				time.Sleep(200 * time.Millisecond)
				return c.jobStatus("job").State == "unknown"
			})
			out := c.want(0, "outcome is unknown", slices.Concat([]string{"run"}, flags, []string{"job", "--", "sh", "-c", "echo ran $TENURE_TICK"})...)
			if ran := strings.Contains(out, "ran "+tick); ran != (extra == nil) {
				t.Errorf("the next host printed:\n%s", out)
			}
		})
	}
}

// The command stops early and reports success, as many do at a reboot.
func TestOncePerAfterASignal(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	flag, _ := daily()
	j := c.startScript(`trap "exit 0" TERM; sleep 60 & `+printIDs+"; wait", flag, longTTL)
	testutil.Must(t, j.Process.Signal(syscall.SIGTERM))
	testutil.Must(t, j.Wait())
	c.want(0, "interrupted", "status", "jobs")
	c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
}

func TestOncePerWaitsForTheBackend(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	port := listener.Addr().(*net.TCPAddr).Port
	flag, _ := daily()
	args := []string{"--kafka", listener.Addr().String(), "--allow-single-replica", "run", flag, "job", "--", "echo", "ran"}
	testutil.Must(t, listener.Close())
	var out transcript
	status := make(chan int)
	go func() { status <- execute(t.Context(), args, strings.NewReader(""), &out, &out) }()
	testutil.Until(t, patience, "the outage is reported", func() bool { return strings.Contains(out.String(), "retrying for up to 10m0s") })
	fake, err := kfake.NewCluster(kfake.Ports(port))
	testutil.Must(t, err)
	defer fake.Close()
	if got := <-status; got != 0 || !strings.HasSuffix(out.String(), "ran\n") {
		t.Fatalf("status %d:\n%s", got, &out)
	}
}

// cron starts the command once for a tick, so a failed request must not lose it.
func TestOncePerRetriesFailedRequests(t *testing.T) {
	t.Parallel()
	c, fake, _ := onCassandra(t)
	flag, _ := daily()
	fake.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, Table: cqlname.JobTable, Times: 3, Err: &cqlfake.Error{Code: gocql.ErrCodeOverloaded}})
	c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
}

func TestOncePerWithoutItsTable(t *testing.T) {
	t.Parallel()
	c, _, db := onCassandra(t)
	flag, _ := daily()
	testutil.Must(t, db.Query("DROP TABLE app."+cqlname.JobTable).Exec())
	c.want(0, "JOB", "status", "jobs")
	c.want(console.ExitRunFailed, "tenure schema apply", "run", flag, "job", "--", "true")
	c.want(0, "ready", "schema", "apply")
	c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
}

func TestABadScheduleRunsNothing(t *testing.T) {
	c := cli{T: t}
	for _, schedule := range []string{
		"", "0", "-1h", "10ms", "1d", "daily", "0 3 * *", "0 0 3 * * *", "61 * * * *", "0 3 * * 8", "TZ= TZ=", "0 0 30 2 *", "@reboot",
		"TZ=UTC", "CRON_TZ=Mars/Base 0 3 * * *", "CRON_TZ=UTC @every 1h", "\x1b[2J",
	} {
		out := c.want(console.ExitUsage, fmt.Sprintf("--once-per is %q", schedule), "run", "--once-per", schedule, "job", "--", "echo", "it ran")
		if strings.Contains(out, "it ran") || strings.Contains(out, "\x1b") || len(out) > 400 {
			t.Errorf("%q printed:\n%s", schedule, out)
		}
	}
	t.Setenv("CRON_TZ", "Mars/Base")
	c.want(console.ExitUsage, "CRON_TZ is", "run", "--once-per=@daily", "job", "--", "true")
	c.want(console.ExitUsage, "needs --once-per", "run", "--at-most-once", "job", "--", "true")
}
