//go:build linux

package sqlfence_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/sqlfence"
)

// election runs a leader and a standby on one database. Only the leader connects through a proxy, which the test can cut or slow down.
type election struct {
	*testing.T
	*database // As the leader reaches it.
	direct    *database
	link      *slowlink.Link
	relay     *faultproxy.Balancer

	cfg          sqlfence.Config
	statement    sqlfence.Func // Of the leader.
	ignoreErrors bool
	deadline     time.Duration  // Of each write. The leader then continues after it.
	limit        time.Duration  // For the replacement, with room for a loaded machine.
	roundTrip    time.Duration  // From the leader's takeover on.
	writes       atomic.Int32   // Of the leader.
	writing      sync.Mutex     // Held during each of them.
	replaced     chan time.Time // The standby's first write.
	running      sync.WaitGroup
}

func newElection(t *testing.T, dialect sqlfence.Dialect) *election {
	e := &election{T: t, limit: time.Minute, direct: newDatabase(t, dialect), link: slowlink.New(t, slowlink.Config{}), replaced: make(chan time.Time, 1)}
	var err error
	e.relay, err = faultproxy.NewBalancer(e.direct.Address)
	testutil.Must(t, err)
	e.relay.SetLink(e.link)
	e.database = e.direct.with(t, func(l *location) { l.Address = e.relay.Address() })
	e.statement = e.exec("UPDATE counters SET n = n + 1 WHERE id = 0")
	t.Cleanup(func() {
		e.relay.Down()
		e.running.Wait()
	})
	return e
}

// start returns when the leader has taken over, and the standby competes.
func (e *election) start() {
	store := memory.NewStore(memory.StoreOptions{})
	leading := make(chan struct{})
	markLeading := sync.OnceFunc(func() { close(leading) })
	e.cfg.Hooks = ownership.Hooks{}
	leader := e.fence(e.cfg)
	e.db.SetConnMaxIdleTime(0)
	e.link.SetRoundTrip(e.roundTrip)
	e.compete(store, "leader", func(ctx context.Context, t *ownership.Tenure) error {
		for {
			err := e.lead(ctx, t, leader, markLeading)
			if !e.ignoreErrors || retry.Sleep(ctx, time.Second) != nil {
				return err
			}
		}
	})
	select {
	case <-leading:
	case <-time.After(time.Minute):
		e.T.Fatal("the leader has not taken over within a minute")
	}
	standby := e.direct.fence(e.cfg)
	e.compete(store, "standby", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := standby.TakeOver(ctx, t, "a")
		if err == nil {
			_, err = w.Write(ctx, e.exec("UPDATE counters SET n = n + 1 WHERE id = 1"))
		}
		if err == nil {
			e.replaced <- time.Now()
		}
		return err
	})
}

func (e *election) lead(ctx context.Context, t *ownership.Tenure, f *sqlfence.Fence, tookOver func()) error {
	w, err := f.TakeOver(ctx, t, "a")
	for ; err == nil; err = retry.Sleep(ctx, time.Second) {
		tookOver()
		limited, cancel := context.WithTimeout(ctx, cmp.Or(e.deadline, time.Hour))
		e.writing.Lock()
		_, err := w.Write(limited, e.statement)
		e.writing.Unlock()
		timedOut := limited.Err() != nil
		cancel()
		if err == nil {
			e.writes.Add(1)
		} else if !timedOut {
			return err
		}
	}
	return err
}

func (e *election) compete(store *memory.Store, name string, work func(context.Context, *ownership.Tenure) error) {
	own, err := memory.New(name, func(c *lease.Config) {
		c.Store = store.Client(name)
		c.Hooks = ownership.Hooks{troubleHook(func(event ownership.TroubleEvent) { e.T.Logf("%s: %v", name, event.Err) })}
	})
	testutil.Must(e.T, err)
	e.running.Go(func() {
		defer own.Close(context.Background())
		if err := ownership.Run(e.T.Context(), own, "leader", work); err != nil && e.T.Context().Err() == nil {
			e.T.Errorf("Run of the %s has returned: %v", name, err)
		}
	})
}

func (e *election) wantReplaced(since time.Time) {
	select {
	case at := <-e.replaced:
		took := at.Sub(since)
		testutil.Figure(e.T, "replaced after %.1f s", took.Seconds())
		if took < storewatch.Limit-5*time.Second {
			e.T.Errorf("the leader was replaced after only %v", took)
		}
	case <-time.After(e.limit):
		e.T.Errorf("the leader was not replaced within %v", e.limit)
	}
}

func (e *election) dropPackets() { e.link.SetRoundTrip(time.Hour) }

// dropPacketsBetweenWrites is for a pool of one connection. If packets are dropped during a write to MySQL, that connection can hang
// in a statement, a commit or a reconnect. The fence needs a free connection to detect the outage, so the leader would not be replaced.
func (e *election) dropPacketsBetweenWrites() {
	e.writing.Lock()
	defer e.writing.Unlock()
	e.dropPackets()
}

func (e *election) dropPacketsInStatement() func() {
	var drop atomic.Bool
	statement := e.statement
	e.statement = func(ctx context.Context, tx *sql.Tx) error {
		if drop.Load() {
			e.dropPackets()
		}
		return statement(ctx, tx)
	}
	return func() { drop.Store(true) }
}

func (e *election) dropPacketsWithShortDeadlines() func() {
	e.deadline = 800 * time.Millisecond
	return e.dropPackets
}

// refuseLogins lets the leader connect as a user of its own, and returns the function that locks that user out.
func (e *election) refuseLogins() func() {
	user := newName()
	e.direct.run("CREATE ROLE " + user + " LOGIN SUPERUSER")
	e.database = e.with(e.T, func(l *location) { l.User = user })
	return func() {
		e.direct.run("ALTER ROLE "+user+" NOLOGIN", fmt.Sprintf("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '%s'", user))
	}
}

// together runs subtests that only wait, without using up the suite's parallelism.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

func TestLeaderWithoutItsDatabaseIsReplaced(t *testing.T) {
	t.Parallel()
	drop := func(e *election) func() { return e.dropPackets }
	with := func(parameters string, pool int, prepare func(*election) func()) func(*election) func() {
		return func(e *election) func() {
			e.database = e.with(e.T, func(l *location) {
				l.Parameters = parameters
				l.Pool = pool
			})
			return prepare(e)
		}
	}
	// Each case prepares the election, and returns the fault.
	cases := map[string]func(*election) func(){
		"connections are reset": func(e *election) func() { return e.relay.Down },
		"packets are dropped":   drop,
		"packets are dropped, with a long Timeout": func(e *election) func() {
			e.cfg.Timeout = time.Minute
			return e.dropPackets
		},
		"packets are dropped, with one connection": func(e *election) func() {
			e.cfg.Timeout = 8 * time.Second // Each attempt lasts until a ping is due.
			e.limit = 70 * time.Second
			e.db.SetMaxOpenConns(1)
			return e.dropPacketsBetweenWrites
		},
		"packets are dropped during a statement":                             (*election).dropPacketsInStatement,
		"packets are dropped, with short deadlines":                          (*election).dropPacketsWithShortDeadlines,
		"packets are dropped, with pgx's connect_timeout":                    with("&connect_timeout=3", 0, drop),
		"packets are dropped during a statement, with pgx's connect_timeout": with("&connect_timeout=3", 0, (*election).dropPacketsInStatement),
		"packets are dropped, with a pgxpool":                                with("", 4, drop),
		"packets are dropped during a statement, with a full pgxpool":        with("", 1, (*election).dropPacketsInStatement),
		"packets are dropped, with short deadlines and a pgxpool":            with("", 4, (*election).dropPacketsWithShortDeadlines),
		"packets are dropped, with lib/pq": func(e *election) func() {
			testutil.FullOnly(e.T) // The driver ignores its context, so the leader must lose its tenure.
			e.limit = 80 * time.Second
			e.database = e.with(e.T, func(l *location) { l.Driver = "postgres" })
			return e.dropPackets
		},
		"the login is refused": (*election).refuseLogins,
		"the login is refused, and the work ignores errors": func(e *election) func() {
			e.ignoreErrors = true
			return e.refuseLogins()
		},
	}
	tests := map[string]func(*testing.T){}
	for name, prepare := range cases {
		for _, dialect := range servers {
			if dialect == sqlfence.MySQL && (strings.Contains(name, "login") || strings.Contains(name, "lib/pq") || strings.Contains(name, "pgx")) {
				continue
			}
			tests[fmt.Sprint(dialect, "/", name)] = func(t *testing.T) {
				e := newElection(t, dialect)
				fault := prepare(e)
				e.start()
				testutil.Until(t, patience, "a write", func() bool { return e.writes.Load() > 0 })
				fault()
				e.wantReplaced(time.Now())
			}
		}
	}
	together(t, tests)
}

func TestLeaderWithASlowDatabaseStays(t *testing.T) {
	t.Parallel()
	const long = storewatch.Limit + 10*time.Second
	sleep := fmt.Sprintf("SELECT pg_sleep(%v)", long.Seconds())
	tests := map[string]func(*testing.T){}
	for name, prepare := range map[string]func(*election){
		"a long statement": func(e *election) { e.statement = e.exec(sleep) },
		"a long statement on the only connection": func(e *election) {
			e.statement = e.exec(sleep)
			e.db.SetMaxOpenConns(1)
		},
		"a round trip of 300 ms": func(e *election) { e.roundTrip = 300 * time.Millisecond },
		"a round trip of 1 s": func(e *election) {
			testutil.FullOnly(e.T)
			e.roundTrip = time.Second
		},
	} {
		tests[name] = func(t *testing.T) {
			e := newElection(t, sqlfence.PostgreSQL)
			prepare(e)
			began := time.Now()
			e.start()
			testutil.Figure(t, "took over after %.1f s", time.Since(began).Seconds())
			select {
			case <-e.replaced:
				t.Fatal("the leader was replaced")
			case <-time.After(long):
			}
			testutil.Until(t, patience, "a write", func() bool { return e.writes.Load() > 0 })
		}
	}
	together(t, tests)
}
