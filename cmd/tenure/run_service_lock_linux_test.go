package main

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// inGroupApp returns the command with --group=app.
func inGroupApp(t *testing.T) (cli, fakeKafka) {
	t.Parallel()
	c, fake := onKafka(t)
	c.flags = append(c.flags, "--group=app")
	return c, fake
}

func TestRunExcludesAServiceInTheQueue(t *testing.T) {
	testutil.SkipIfShort(t)
	c, fake := inGroupApp(t)
	c.want(0, "ready", "schema", "apply")
	service := member(t, fake, kafka.Config{Group: "app"})
	c.want(0, "", "run", "job", "--", "true") // Its request must not make the next run refuse the name.

	j := c.startJob("true")
	_, err := service.TryAcquire(t.Context(), "job")
	if _, held := errors.AsType[*ownership.HeldError](err); !held {
		t.Fatalf("the service's TryAcquire during the command: %v", err)
	}
	c.want(0, `"group":"app-run-job-`, "holder", "job", "--json")
	c.want(console.ExitNotAcquired, "is held by", "run", "--no-wait", "job", "--", "true")
	testutil.Must(t, j.Process.Signal(syscall.SIGTERM))
	j.Wait()
	_, err = service.TryAcquire(t.Context(), "job")
	testutil.Must(t, err)
}

func TestRunRefusesAScheduledJob(t *testing.T) {
	for remedy, slots := range map[string]int{"pass --queue": 0, "Slots or Topics": 1} {
		t.Run(remedy, func(t *testing.T) {
			c, fake := inGroupApp(t)
			cfg := kafka.Config{Group: "app", Slots: slots}
			if slots > 0 {
				c.want(0, "ready", "schema", "apply", "--slots=1")
			} else {
				c.want(0, "ready", "schema", "apply")
			}
			service := member(t, fake, cfg)
			go schedule.Run(t.Context(), service, schedule.Job{
				Name: "job", Schedule: schedule.Every(100 * 365 * 24 * time.Hour),
				Run: func(context.Context, *ownership.Tenure, time.Time) error { return nil },
			})
			c.await(`job +new`, "status", "jobs")
			c.want(console.ExitRunFailed, remedy, "run", "job", "--", "true")
			c.want(console.ExitRunFailed, remedy, "run", "--once-per=24h", "job", "--", "true")
			c.want(0, "", "run", "unrelated", "--", "true")
		})
	}
}

func TestRunStopsWhenAServiceTakesItsName(t *testing.T) {
	c, fake := inGroupApp(t)
	j := c.startJob("true")
	c.want(0, "ready", "schema", "apply", "--slots=1")
	hold(t, member(t, fake, kafka.Config{Group: "app", Slots: 1}), "job")
	testutil.Until(t, patience, "the command is killed", func() bool { return !j.running() })
	j.Wait()
	if j.ProcessState.ExitCode() != console.ExitLost {
		t.Errorf("the run ended with %v", j.ProcessState)
	}
}

func TestRunWarnsOfAHiddenClaimsTopic(t *testing.T) {
	c, fake := inGroupApp(t)
	c.want(0, "ready", "schema", "apply")
	fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "app-claims", Err: kerr.TopicAuthorizationFailed, Count: -1})
	c.want(0, "ACL Read on topic app-claims", "run", "job", "--", "true")
}
