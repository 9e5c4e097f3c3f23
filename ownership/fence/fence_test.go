package fence_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/ownership/memory"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The example of this package keeps the contract.
func TestRegisterKeepsTheContract(t *testing.T) {
	fencetest.Run(t, fencetest.Harness{
		New: func(testing.TB) *fencetest.Place {
			p := &place{}
			return &fencetest.Place{TakeOver: p.takeOver}
		},
		Declines: []fencetest.Capability{fencetest.Faults, fencetest.Tenures},
	})
}

// place is a register whose value is the list of its effects.
type place struct {
	Register
	adding sync.Mutex // from reading the value to writing it
}

func (p *place) takeOver(ctx context.Context, s fence.Stamp) (fencetest.Writer, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	_, _, err := p.Install(s)
	return &owner{p, s}, err
}

// owner has a new id for what comes without one: the register wants one for all.
type owner struct {
	*place
	stamp fence.Stamp
}

func (o *owner) Write(ctx context.Context, op, effect string) (fence.Verdict, error) {
	if ctx.Err() != nil {
		return fence.NotApplied, context.Cause(ctx)
	}
	o.adding.Lock()
	defer o.adding.Unlock()
	return o.Register.Write(o.stamp, cmp.Or(op, "once "+effect), o.list()+" "+effect)
}

func (o *owner) Settle(_ context.Context, err error) (fence.Verdict, error) {
	return fence.Unknown, err
}

func (o *owner) Read(context.Context) (map[string]int, error) {
	effects := map[string]int{}
	for _, e := range strings.Fields(o.list()) {
		effects[e]++
	}
	return effects, nil
}

func (p *place) list() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.value
}

// A token that no grant gave is refused at every door.
func TestRegisterRefusesBadTokens(t *testing.T) {
	var register Register
	for _, token := range []ownership.Token{0, -1, math.MinInt64} {
		verdict, err := register.Write(fence.Stamp{Token: token}, "op", "value")
		if verdict != fence.NotApplied || !errors.Is(err, ownership.ErrInvalid) || register.value != "" {
			t.Errorf("token %d: %v, %v", token, verdict, err)
		}
	}
}

// The data store decides whether a late write counts. So a tenure that has ended still has its stamp, with the token of its grant.
func TestStampOf(t *testing.T) {
	own, err := memory.New("worker")
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close(t.Context())
	tenure, err := own.Acquire(t.Context(), "shard-7")
	if err != nil {
		t.Fatal(err)
	}
	before := fence.StampOf(tenure)
	if before.Resource != "shard-7" || before.Token != tenure.Token() || before.Owner != own.Owner().String() || before.Validate() != nil {
		t.Errorf("%+v: %v", before, before.Validate())
	}
	if err := tenure.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if after := fence.StampOf(tenure); after != before {
		t.Errorf("after the release it is %+v", after)
	}
}

func TestTexts(t *testing.T) {
	for v, want := range map[fence.Verdict]string{fence.Unknown: "unknown", fence.Accepted: "accepted", fence.Duplicate: "duplicate",
		fence.Stale: "stale", fence.NotApplied: "not applied", 9: "Verdict(9)"} {
		if v.String() != want {
			t.Errorf("Verdict(%d) is %q, want %q", uint8(v), v, want)
		}
	}
	var zero fence.Verdict
	if zero != fence.Unknown {
		t.Error("a verdict that nobody set claims to know")
	}
	for _, c := range []struct{ got, want string }{
		{(&fence.StaleError{Resource: "r", Token: 1, Current: 2}).Error(), "r refused token 1: it has accepted token 2; stop writing, because a newer owner has taken over"},
		{(&fence.StaleError{Resource: "r", Token: 1}).Error(), "r refused token 1: it has accepted a higher one; stop writing, because a newer owner has taken over"},
		{(&fence.StaleError{Resource: "r", Token: 1, Current: 2, Applied: ownership.Applied}).Error(),
			"r refused token 1: it has accepted token 2; stop writing, because a newer owner has taken over; the operation had taken effect"},
		{(&fence.StaleError{Resource: "r", Token: 1, Current: 2, Applied: ownership.NotApplied, Ahead: true}).Error(),
			"r refused token 1, whose tenure is held: it has accepted token 2; if Tenure's tables were truncated or restored, " +
				"restart this owner; if clocks differ by more than Timing.Skew, synchronize them; " +
				"if two resources or services share this fence, separate them; " +
				"if that token is from another lock, cluster or claims topic, set the backend's TokenFloor above it; " +
				"the operation had not taken effect"},
		{fence.Stamp{}.Validate().Error(), "Stamp.Token is 0: it must be greater than 0; take the stamp from a tenure with StampOf"},
	} {
		if c.got != c.want {
			t.Errorf("got  %s\nwant %s", c.got, c.want)
		}
	}
}

// The keys and messages of the log are an interface: alerts rely on them.
func TestLogHook(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}}))
	s := fence.Stamp{Resource: "r", Owner: "w#1", Token: 3}
	ownership.Each(ownership.Hooks{fence.NewLogHook(log)}, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.Accepted})
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.Duplicate})
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.Stale, Err: &fence.StaleError{Resource: "t", Token: 3, Current: 4}})
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.Unknown, Err: ownership.ErrUnknown})
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.NotApplied, Err: errors.New("overloaded")})
		h.OnVerdict(fence.VerdictEvent{Stamp: s, Verdict: fence.Stale, Observed: true})
	})
	const want = `level=DEBUG msg="fence: accepted" resource=r owner=w#1 token=3 verdict=accepted
level=DEBUG msg="fence: duplicate" resource=r owner=w#1 token=3 verdict=duplicate
level=WARN msg="fence: stale" resource=r owner=w#1 token=3 verdict=stale error="t refused token 3: it has accepted token 4; stop writing, because a newer owner has taken over"
level=WARN msg="fence: unknown" resource=r owner=w#1 token=3 verdict=unknown error="the outcome is unknown"
level=INFO msg="fence: not applied" resource=r owner=w#1 token=3 verdict="not applied" error=overloaded
level=WARN msg="fence: would have been stale" resource=r owner=w#1 token=3 verdict=stale observed=true
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
	old := slog.Default()
	slog.SetDefault(log)
	defer slog.SetDefault(old)
	out.Reset()
	fence.NewLogHook(nil).(fence.HookVerdict).OnVerdict(fence.VerdictEvent{Stamp: s})
	if !strings.Contains(out.String(), "fence: unknown") {
		t.Errorf("the default logger got %q", out.String())
	}
}
