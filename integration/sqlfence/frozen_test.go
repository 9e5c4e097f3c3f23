//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

const ownerVariable = "TENURE_TEST_SQL_OWNER"

// runOwner makes one write with token 1. Before it and inside it, it reports the point and waits for a line of input. It
// has no tenure, so only the database can stop it.
func runOwner(spec string) {
	var at location
	check(json.Unmarshal([]byte(spec), &at))
	ctx, parent := context.Background(), child.NewTeller()
	reach := func(point string) {
		parent.Say(point)
		_, _ = os.Stdin.Read(make([]byte, 1))
	}
	f, err := sqlfence.New(ctx, at.open(), sqlfence.Config{Dialect: at.Dialect})
	check(err)
	w, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, "job")
	check(err)
	reach("before")
	inside := sync.OnceFunc(func() { reach("inside") })
	verdict, _ := w.Write(ctx, func(ctx context.Context, tx *sql.Tx) error {
		defer inside()
		return at.exec(increment, 0)(ctx, tx)
	})
	parent.Say(verdict.String())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// The successor starts at the moment of the freeze, without waiting for a TTL, so it meets the frozen owner's locks on both
// the fence's row and the data row.
func TestFrozenOwner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		inside, waits bool
		commit        fencetest.Failure
		verdict       string
		read          int64
	}{
		"before":       {verdict: "stale"},
		"inside":       {inside: true, waits: true, verdict: "stale"},
		"at commit":    {inside: true, waits: true, commit: fencetest.HoldRequest, verdict: "stale"},
		"after commit": {inside: true, commit: fencetest.LoseAnswer, verdict: "accepted", read: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEach(t, servers, func(t *testing.T, d *database) {
				p, at, lines := newProxy(t, d.Address), d.location, make(chan string, 3)
				at.Address = p.Addr().String()
				owner := child.Start(t, "owner", ownerVariable, at, func(line []byte) { lines <- string(line) })
				hear := func(want string) {
					t.Helper()
					got := "nothing"
					select {
					case got = <-lines:
					case <-time.After(time.Minute):
					}
					if got != `"`+want+`"` {
						t.Fatalf("the owner says %s, want %s", got, want)
					}
				}
				if hear("before"); c.inside {
					owner.Tell("")
					hear("inside")
				}
				deliver := func() {}
				if c.commit != "" {
					s := p.strike(1, 1, c.commit)
					owner.Tell("")
					<-s.Hit
					deliver = s.Release
				}
				owner.Freeze()

				var reported atomic.Bool
				start := time.Now()
				w := d.takeOver(sqlfence.Config{Hooks: ownership.Hooks{troubleHook(func(ownership.TroubleEvent) { reported.Store(true) })}}, "job", 2)
				read := d.number(total)
				expect(t, fence.Accepted, "")(w.Write(t.Context(), d.exec(increment, 0)))
				took := time.Since(start)
				testutil.Figure(t, "the successor wrote after %.1f s", took.Seconds())
				if took > 20*time.Second || c.waits && !reported.Load() {
					t.Errorf("want at most TTL + 5 s, and a reported wait; reported: %v", reported.Load())
				}

				deliver()
				owner.Thaw()
				owner.Tell("")
				if hear(c.verdict); read != c.read || d.number(total) != read+1 {
					t.Errorf("the successor read %d and added 1, and the total is %d", read, d.number(total))
				}
			})
		})
	}
}
