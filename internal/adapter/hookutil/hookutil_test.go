package hookutil_test

import (
	"context"
	"errors"
	"log"
	"log/slog"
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
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// captureDefaultLog makes slog.Default() record every level until the test ends.
func captureDefaultLog(t *testing.T) *testutil.Warnings {
	previous, output, flags := slog.Default(), log.Writer(), log.Flags()
	t.Cleanup(func() {
		slog.SetDefault(previous)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	text := &testutil.Warnings{}
	slog.SetDefault(slog.New(slog.NewTextHandler(text, &slog.HandlerOptions{Level: slog.LevelDebug})))
	return text
}

// hold opens an ownership and acquires "leader".
func hold(t *testing.T, hooks ownership.Hooks) (*lease.Ownership, *memory.Control, *ownership.Tenure) {
	t.Helper()
	own, control, err := memory.NewControlled("a", func(c *lease.Config) { c.Hooks = hooks })
	if err != nil {
		t.Fatal(err)
	}
	tenure, err := own.Acquire(t.Context(), "leader")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = tenure.Release(context.Background())
		_ = own.Close(context.Background())
	})
	return own, control, tenure
}

func TestOnlyNilHooksLogWarnings(t *testing.T) {
	for name, c := range map[string]struct {
		hooks ownership.Hooks
		lines int
	}{
		"nil":   {nil, 1},
		"empty": {ownership.Hooks{}, 0},
		"other": {ownership.Hooks{onLag{}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, control, _ := hold(t, c.hooks)
			text := captureDefaultLog(t) // after the constructor, as a program may do
			if err := control.Lose("leader"); err != nil {
				t.Fatal(err)
			}
			if got := text.String(); strings.Count(got, "\n") != c.lines || strings.Count(got, `level=WARN msg="tenure lost"`) != c.lines {
				t.Errorf("want %d warnings and nothing else, got %q", c.lines, got)
			}
		})
	}
}

func TestHealthyUseLogsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := captureDefaultLog(t)
		own, _, tenure := hold(t, nil)
		time.Sleep(time.Minute)
		if err := errors.Join(tenure.Release(t.Context()), own.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := text.String(); got != "" {
			t.Errorf("logged %q", got)
		}
	})
}

type (
	onLag       struct{}
	onDue       struct{}
	onBalance   struct{}
	onVerdict   struct{}
	onPointer   struct{}
	onWrongType struct{}
)

func (onLag) OnLag(ownership.LagEvent)                {}
func (onDue) OnDue(schedule.DueEvent)                 {}
func (onBalance) OnBalance(shard.BalanceEvent)        {}
func (onVerdict) OnVerdict(fence.VerdictEvent)        {}
func (*onPointer) OnTrouble(ownership.TroubleEvent)   {}
func (onWrongType) OnTrouble(*ownership.TroubleEvent) {}

func TestValueThatIsNoHookIsReportedOnce(t *testing.T) {
	for want, hook := range map[string]ownership.Hook{
		"a func(ownership.TroubleEvent): it must implement": func(ownership.TroubleEvent) {},
		"pass a pointer to it":                              onPointer{},
		"OnTrouble(ownership.TroubleEvent)":                 onWrongType{},
		"a *slog.Logger":                                    slog.Default(),
		"a ownership.Hooks":                                 ownership.Hooks{onLag{}},
		"a <nil>":                                           nil,
	} {
		text := captureDefaultLog(t)
		hold(t, hookutil.Resolve(ownership.Hooks{onLag{}, hook}))
		if got := text.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "Hooks[1]") || !strings.Contains(got, want) {
			t.Errorf("want one warning with %q, got %q", want, got)
		}
	}
}

func TestHooksOfEveryPackageAreKept(t *testing.T) {
	text := captureDefaultLog(t)
	hooks := ownership.Hooks{onLag{}, onDue{}, onBalance{}, onVerdict{}, &onPointer{}, ownership.ExitOnLoss{}, ownership.NewLogHook(nil)}
	if kept := hookutil.Resolve(hooks); len(kept) != len(hooks) || text.String() != "" {
		t.Errorf("kept %d of %d hooks, and logged %q", len(kept), len(hooks), text)
	}
}

func TestSlowCloseNamesTheTenure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := captureDefaultLog(t)
		own, _, tenure := hold(t, nil)
		closed := make(chan error)
		go func() { closed <- own.Close(t.Context()) }()
		time.Sleep(8 * time.Second)
		if got := text.String(); got != "" {
			t.Errorf("an ordinary drain logged %q", got)
		}
		time.Sleep(2 * time.Second)
		if got := text.String(); !strings.Contains(got, "waiting in Close for leader (token 1)") {
			t.Errorf("logged %q", got)
		}
		if err := errors.Join(tenure.Release(t.Context()), <-closed); err != nil {
			t.Error(err)
		}
	})
}
