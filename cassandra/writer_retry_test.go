package cassandra

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

var serialUnavailable = &cqlfake.Error{Code: cqlfake.CodeUnavailable, Consistency: gocql.Consistency(gocql.Serial)}

func invalidRequest(message string) *cqlfake.Error {
	return &cqlfake.Error{Code: cqlfake.CodeInvalid, Message: message}
}

// failAll fails every request for the table, including PREPARE.
func (s *fixture) failAll(err *cqlfake.Error) *cqlfake.Injection {
	s.c.Heal()
	return s.c.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Statement: regexp.MustCompile("shelf"), Times: -1, Err: err})
}

// holdTenure replaces the writer with one under a tenure that the test drives.
func (s *fixture) holdTenure() *ownership.Driver {
	d := ownership.NewDriver(ownership.DriverConfig{Resource: "r", Owner: ownership.NewOwner("o"), Token: 2})
	d.Confirm(d.Now().Add(10*time.Second), d.Now().Add(11*time.Second))
	var err error
	if s.w, err = s.f.TakeOver(s.Context(), d.Tenure(), "a"); err != nil {
		s.Fatal(err)
	}
	return d
}

func TestShortOutagesAreRetried(t *testing.T) {
	failing := func(err *cqlfake.Error, d time.Duration) func(*fixture) {
		return func(s *fixture) { time.AfterFunc(d, s.failAll(err).Remove) }
	}
	for name, begin := range map[string]func(*fixture){
		"unavailable":     failing(serialUnavailable, 5*time.Second),
		"overloaded":      failing(&cqlfake.Error{Code: cqlfake.CodeOverloaded}, 5*time.Second),
		"replica failure": func(s *fixture) { s.fail(cqlfake.Fault{Answer: cqlfake.Failure, Times: 5}) },
		"lagging table":   failing(invalidRequest("table shelf does not exist"), 300*time.Millisecond),
		"lagging column":  failing(invalidRequest("Undefined column name v in table app.shelf"), 300*time.Millisecond),
		"all nodes down": func(s *fixture) {
			for _, n := range s.c.Nodes() {
				n.Stop()
				time.AfterFunc(time.Second, n.Start)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, nil, func(s *fixture) {
				for k := range 2 { // the first write prepares the statement
					begin(s)
					s.want(s.write(s.timeout(time.Minute), put(k, "x")), fence.Accepted, nil)
				}
				begin(s)
				s.takeOver(2)
			})
		})
	}
}

func TestRetriesEndWithContextOrTenure(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.holdTenure()
		s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
		s.failAll(serialUnavailable)
		got := s.write(s.timeout(time.Second), put(2, "x"))
		if s.want(got, fence.NotApplied, context.DeadlineExceeded); !strings.Contains(got.err.Error(), "too few replicas") {
			s.Error(got.err)
		}
		if _, err := s.f.TakeOverAs(s.timeout(time.Second), fence.Stamp{Token: 3}, "a"); err == nil || errors.Is(err, ownership.ErrUnknown) {
			s.Errorf("takeover: %v, want not applied", err)
		}
		s.want(s.write(s.Context(), put(2, "x")), fence.NotApplied, ownership.ErrNotHeld)
	})
}

func TestWriteDuringDrain(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		d := s.holdTenure()
		sent := s.start(func() writeResult { return s.write(s.Context(), put(1, "x")) })
		queued := s.start(func() writeResult { return s.write(s.Context(), put(2, "x")) })
		d.Drain(ownership.ErrClosed, time.Second)
		s.want(<-sent, fence.Accepted, nil)
		s.want(<-queued, fence.Accepted, nil)
		s.want(s.write(s.Context(), put(3, "x")), fence.Accepted, nil)
		time.Sleep(time.Second)
		s.want(s.write(s.Context(), put(4, "x")), fence.NotApplied, ownership.ErrNotHeld)
	})
}

func TestPermanentErrorsArePromptAndBlameCorrectly(t *testing.T) {
	for refusal, blamed := range map[*cqlfake.Error]bool{
		invalidRequest("table shelf does not exist"):                         false,
		invalidRequest("Undefined column name v in table app.shelf"):         false,
		invalidRequest("Guardrail replica_disk_usage violated"):              false,
		{Code: cqlfake.CodeUnauthorized, Message: "no MODIFY"}:               false,
		{Code: cqlfake.CodeReadFailure, Message: "READ_TOO_MANY_TOMBSTONES"}: false,
		invalidRequest("Invalid constant (table x does not exist)"):          true,
		invalidRequest("Guardrail column_value_size violated"):               true,
	} {
		withFixture(t, nil, func(s *fixture) {
			s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
			s.failAll(refusal)
			ctx := s.timeout(5 * time.Second)
			_, takeover := s.f.TakeOverAs(ctx, fence.Stamp{Token: 2}, "a")
			for _, err := range []error{takeover, s.write(ctx, put(1, "x")).err, s.write(ctx, put(1, "x")).err} {
				if ctx.Err() != nil || errors.Is(err, ErrStatement) != blamed || !strings.Contains(fmt.Sprint(err), refusal.Message) {
					s.Errorf("%s: %v, want ErrStatement: %v", refusal.Message, err, blamed)
				}
			}
		})
	}
}

// The user may not be allowed to read the server's size limit.
func TestWriteOverAnUnknownSizeLimit(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.fail(cqlfake.Fault{Answer: cqlfake.Failure, Times: -1})
		s.want(s.write(s.Context(), put(1, strings.Repeat("x", 1<<20))), fence.NotApplied, ErrStatement)
		if got := s.write(s.Context(), put(1, "x")); got.Verdict != fence.NotApplied || errors.Is(got.err, ErrStatement) {
			s.Errorf("a small write: %v, %v", got.Verdict, got.err)
		}
	})
}

// What the servers do not answer is given up in the end, and not taken for the end
// of a context that has not ended.
func TestSilenceIsNobodysContext(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), put(1, "first")), fence.Accepted, nil) // the statement is known from here on
		s.fail(cqlfake.Fault{Times: maxSends, Answer: cqlfake.NoAnswer})
		hook := &eventLog{}
		s.f.cfg.Hooks = ownership.Hooks{hook}
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		if err := errors.Join(hook.troubles...); errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), "no answer within") {
			s.Error(err)
		}
	})
}
