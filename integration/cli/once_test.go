//go:build linux

package cli

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// dailySchedule has its ticks half a day from now.
func dailySchedule() string {
	tick := time.Now().UTC().Add(12 * time.Hour)
	return fmt.Sprintf("CRON_TZ=UTC %d %d * * *", tick.Minute(), tick.Hour())
}

// testOncePer starts three commands a second apart, like crontabs on three hosts.
func testOncePer(t *testing.T, f *fixture) {
	t.Parallel()
	for name, tenure := range map[string]command{
		"cassandra":   f.commands["cassandra"],
		"kafka":       f.commands["kafka"],
		"kafka-queue": f.commands["kafka"].with("--group", f.name+"-cron"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := file(t, "")
			run := tenure.with("run", "--timeout=2m", "--once-per", dailySchedule(), fmt.Sprint("--queue=", name == "kafka-queue"))
			var hosts []*process
			for range 3 {
				hosts = append(hosts, run.start(t, "nightly-"+name, "--", "sh", "-c", `echo "$TENURE_TICK" >>"$0"`, log))
				time.Sleep(time.Second)
			}
			for _, host := range hosts {
				host.want(0, "")
			}
			runs, err := os.ReadFile(log)
			testutil.Must(t, err)
			if strings.Count(string(runs), "\n") != 1 {
				t.Fatalf("the runs were %q, want one", runs)
			}
			tenure.start(t, "--json", "status", "jobs", "nightly-"+name).want(0, `"state":"completed","tick":"`+strings.TrimSpace(string(runs)))
		})
	}
}

// showRunningJob runs status jobs while a job runs, which makes it read the job's lock too.
func showRunningJob(t *testing.T, root *fixture, name string, tenure func(args string) error) error {
	job := root.commands["cassandra"].start(t, "run", "--once-per=24h", name, "--", "sh", "-c", "echo started; sleep 300")
	job.await("started")
	defer job.want(128+int(syscall.SIGTERM), "")
	defer job.Process.Signal(syscall.SIGTERM)
	return tenure("status jobs")
}
