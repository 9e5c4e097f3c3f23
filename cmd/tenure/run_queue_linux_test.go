package main

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestRunInTheQueue(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	c.want(console.ExitUsage, "--group", "run", "--queue", "job", "--", "true")
	c.flags = append(c.flags, "--group=app")
	c.want(7, "", "run", "--queue", "--no-wait", "first", "--", "sh", "-c", "exit 7")

	hold(t, member(t, fake, kafka.Config{Group: "app"}), "job")
	c.want(console.ExitNotAcquired, "held by worker#", "run", "--queue", "--no-wait", "job", "--", "true")
	c.wantTimeout(console.ExitNotAcquired, "held by worker#", "run", "--queue", "job", "--", "true")
	c.want(console.ExitRunFailed, "pass --queue", "run", "job", "--", "true")
	order := endpointtest.File(t, "")
	for i, name := range []string{"a", "b", "c"} {
		c.background("run", "--queue", "job", "--", "sh", "-c", "printf "+name+" >>"+order)
		testutil.Until(t, patience, "the run waits", func() bool { return len(c.queue("job").Waiters) == i+1 })
	}
	c.want(0, "", "revoke", "--yes", "job")
	c.want(0, "abc", "run", "--queue", "job", "--", "cat", order)

	topics, err := adminOf(t, fake).ListTopics(t.Context())
	if err != nil || !slices.Equal(topics.Names(), []string{"app-claims"}) {
		t.Errorf("topics %v, %v", topics.Names(), err)
	}
	c.want(0, "", "run", "unrelated", "--", "true")
}

func TestRunMovesToTheQueue(t *testing.T) {
	t.Parallel()
	c, _ := onKafka(t)
	c.flags = append(c.flags, "--group=app")
	const script = "sleep 60 & " + printIDs + "; wait"
	j := c.startScript(script)
	c.want(0, "", "run", "--queue", "other", "--", "true")
	c.want(console.ExitNotAcquired, "a run without --queue", "run", "--queue", "job", "--", "true")
	c.want(0, `"group":"app-run-job-`, "holder", "job", "--json")
	testutil.Must(t, j.Process.Signal(syscall.SIGTERM))
	j.Wait()

	// The job's topics remain, and must not hide the queue.
	j = c.startScript(script, "--queue")
	c.want(0, `"group":"app"`, "holder", "job", "--json")
	c.want(0, "(vacant)", "revoke", "--yes", "job")
	j.Wait()
	if j.ProcessState.ExitCode() != console.ExitLost || j.running() {
		t.Errorf("after revoke: %v, running: %v", j.ProcessState, j.running())
	}
	c.want(0, "revoked", "history", "job")
}

func TestRunLeavesAStoppedServiceItsGroup(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	c.want(0, "ready", "schema", "apply", "--group=slots", "--slots=1")
	c.want(0, "ready", "schema", "apply", "--group=topics")
	_, err := adminOf(t, fake).CreateTopic(t.Context(), 1, 1, nil, "orders")
	testutil.Must(t, err)
	for _, cfg := range []kafka.Config{{Group: "slots", Slots: 1}, {Group: "topics", Topics: []string{"orders"}}} {
		service := member(t, fake, cfg)
		hold(t, service, "orders/0")
		testutil.Must(t, service.Close(t.Context()))
		c.want(console.ExitRunFailed, "Slots or Topics", "run", "--queue", "--group", cfg.Group, "job", "--", "true")

		member(t, fake, kafka.Config{Group: cfg.Group})
		c.want(0, "", "run", "--queue", "--group", cfg.Group, "job", "--", "true")
	}
}

func TestRunWaitsForTheFirstCoordinator(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	ready := time.Now().Add(time.Second)
	fake.ControlKey(kmsg.FindCoordinator.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if time.Now().After(ready) {
			return nil, nil, false
		}
		fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
		for _, key := range req.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, ErrorCode: kerr.CoordinatorNotAvailable.Code})
		}
		return resp, nil, true
	})
	c.want(0, "", "run", "--queue", "--group=app", "job", "--", "true")
}

func TestRunTimesOutWhileItsSessionOpens(t *testing.T) {
	t.Parallel()
	c, fake := onKafka(t)
	fake.ControlKey(kmsg.JoinGroup.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		return nil, nil, true
	})
	c.wantTimeout(console.ExitNotAcquired, "within --timeout", "run", "--queue", "--group=app", "job", "--", "true")
}
