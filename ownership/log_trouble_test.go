package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

func withLog(t *testing.T, test func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks)) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.Warnings{}
		test(t, log, ownership.Hooks{ownership.NewLogHook(log.Logger()), fence.NewLogHook(log.Logger())})
	})
}

func TestEachKindHasItsMessageLevelAndRemedyInTheManual(t *testing.T) {
	page, err := os.ReadFile("../docs/repairs.md")
	testutil.Must(t, err)
	line := regexp.MustCompile(`level=(\w+) msg="(.+?)" kind=(\w+) .*/docs/repairs.md#(\S+)`)
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		for _, kind := range ownership.TroubleKinds() {
			hookutil.Report(hooks, ownership.TroubleEvent{Kind: kind, Err: errNetwork})
			parts := line.FindStringSubmatch(log.Take()[0])
			bold := map[string]string{"ERROR": "**"}[parts[1]]
			row := fmt.Sprintf("| %s`%s`%[1]s | %[3]s |", bold, parts[3], parts[2])
			heading := "## " + strings.ReplaceAll(parts[4], "-", " ") + "\n"
			for _, want := range []string{row, heading} {
				if strings.Count(strings.ToLower(string(page)), want) != 1 {
					t.Errorf("docs/repairs.md lacks %q", want)
				}
			}
		}
	})
}

func TestOutageOfManyResourcesLogsOnceAMinuteAndAtItsEnd(t *testing.T) {
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		partitions := make([]hookutil.Retries, 300)
		failAll := func(cause error) {
			for i := range partitions {
				name := fmt.Sprint("orders/", i)
				partitions[i].Failed(hooks, ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: name, Err: fmt.Errorf("writing %s: %w", name, cause)})
			}
		}
		for range 90 {
			failAll(errNetwork)
			time.Sleep(time.Second)
		}
		log.Want(t, "kind=outage resource=orders/0", "suppressed=17999 affected=300")
		failAll(errors.New("permission denied"))
		log.Want(t, "permission denied")
		hookutil.ReportRecovery(hooks, ownership.RecoveryEvent{Resource: "unrelated"})
		log.Want(t)
		for i := 7; i < len(partitions); i++ {
			partitions[i].Succeeded(hooks)
		}
		log.Want(t, "msg=recovered kind=outage resource=orders/7")
	})
}

func TestEachBlockedPartitionAndDeadLetterIsLogged(t *testing.T) {
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		for _, name := range []string{"orders/0", "orders/1", "orders/0"} {
			hookutil.Report(hooks, ownership.TroubleEvent{Kind: ownership.TroubleBlocked, Resource: name, Err: errNetwork})
		}
		log.Want(t, "orders/0", "orders/1")
		for range 50 {
			hookutil.Report(hooks, ownership.TroubleEvent{Kind: ownership.TroubleDeadLetter, Err: errNetwork})
			log.Want(t, "kind=dead_letter")
		}
	})
}

func TestOnlyARequestThatWasNotCancelledIsAWarning(t *testing.T) {
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		interrupt := func(err error) {
			ownership.Each(hooks, func(h ownership.HookClaim) { h.OnClaim(ownership.ClaimEvent{Err: err}) })
			ownership.Each(hooks, func(h ownership.HookUnknown) { h.OnUnknown(ownership.UnknownEvent{Err: err}) })
			ownership.Each(hooks, func(h fence.HookVerdict) { h.OnVerdict(fence.VerdictEvent{Err: err}) })
		}
		interrupt(context.Canceled)
		log.Want(t)
		interrupt(context.DeadlineExceeded)
		interrupt(context.DeadlineExceeded)
		log.Want(t, "msg=claim", "outcome unknown", "fence: unknown")
	})
}

func TestLeaderLogsTheEndOfARecoverableFailure(t *testing.T) {
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		own, err := memory.New("a", func(c *lease.Config) { c.Hooks = hooks })
		testutil.Must(t, err)
		repaired := time.Now().Add(30 * time.Second)
		testutil.Must(t, ownership.Run(t.Context(), own, "leader", func(context.Context, *ownership.Tenure) error {
			if time.Now().Before(repaired) {
				return ownership.Recoverable(errNetwork)
			}
			time.Sleep(time.Minute)
			return nil
		}))
		testutil.Must(t, own.Close(t.Context()))
		log.Want(t, "kind=work_failed resource=leader", "msg=recovered kind=work_failed resource=leader")
	})
}

func TestLaterTenureIsNoRecoveryOfALostOne(t *testing.T) {
	withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
		lost := held(withHooks(hooks...))
		lost.Doubt(errNetwork)
		lost.Lose(ownership.ErrRefused)
		_ = lost.tenure.Release(t.Context())
		next := held(withHooks(hooks...), func(c *ownership.DriverConfig) { c.Token++ })
		testutil.Must(t, next.tenure.Release(t.Context()))
		log.Want(t, "tenure suspect", "tenure lost")
	})
}

func TestLogTellsAPauseFromAnOutage(t *testing.T) {
	for late, paused := range map[time.Duration]bool{time.Millisecond: false, 10 * time.Second: true} {
		withLog(t, func(t *testing.T, log *testutil.Warnings, hooks ownership.Hooks) {
			r := held()
			defer r.Abandon(ownership.ErrClosed)
			expiry := ownership.Transition{Tenure: r.tenure, From: ownership.Held, To: ownership.Suspect, Cause: ownership.ErrExpired, Remaining: -late}
			ownership.Each(hooks, func(h ownership.HookTransition) { h.OnTransition(expiry) })
			if strings.Contains(log.String(), "process_paused=true") != paused {
				t.Errorf("%v after the deadline: %s", late, log)
			}
		})
	}
}
