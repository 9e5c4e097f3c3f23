//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/sqlfence"
)

type leaderWork = func(context.Context, *ownership.Tenure) error

// replica runs healthy work, which must finish in its first attempt.
type replica struct {
	*testing.T
	own   ownership.Ownership
	waits atomic.Int32 // The reports of a long wait.
}

func newReplica(t *testing.T) *replica {
	r := &replica{T: t}
	own, err := memory.New("replica", func(c *lease.Config) {
		c.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) {
			t.Logf("%s: %v", e.Kind, e.Err)
			if e.Kind == ownership.TroubleWaiting && strings.Contains(e.Err.Error(), "SQL fence") {
				r.waits.Add(1)
			}
		})}
	})
	testutil.Must(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	r.own = own
	return r
}

// firstAttempt calls work through run, and checks its result.
func (r *replica) firstAttempt(work leaderWork, run func(context.Context, leaderWork) error) {
	ctx, stop := context.WithTimeout(r.Context(), 2*patience)
	defer stop()
	finished := false
	err := run(ctx, func(ctx context.Context, t *ownership.Tenure) error {
		defer stop()
		began := time.Now()
		if err := work(ctx, t); err != nil || ctx.Err() != nil {
			r.Errorf("the work ended after %v with %v; its context's cause is %v", time.Since(began), err, context.Cause(ctx))
		}
		testutil.Figure(r.T, "the work took %.1f s", time.Since(began).Seconds())
		finished = true
		return nil
	})
	if !finished {
		r.Errorf("the work has not run: %v", err)
	}
}

func (r *replica) lead(name string, work leaderWork) {
	r.firstAttempt(work, func(ctx context.Context, work leaderWork) error { return ownership.Run(ctx, r.own, name, work) })
}

func (r *replica) runJob(name string, work leaderWork) {
	r.firstAttempt(work, func(ctx context.Context, work leaderWork) error {
		run := func(ctx context.Context, t *ownership.Tenure, _ time.Time) error { return work(ctx, t) }
		return schedule.Run(ctx, r.own, schedule.Job{Name: name, Schedule: schedule.Every(time.Second), Run: run})
	})
}

// writing returns work that takes over the fence of its resource, and writes once.
func writing(f *sqlfence.Fence, fn sqlfence.Func) leaderWork {
	return func(ctx context.Context, t *ownership.Tenure) error {
		w, err := f.TakeOver(ctx, t, t.Resource())
		if err == nil {
			_, err = w.Write(ctx, fn)
		}
		return err
	}
}

// sleeping returns a statement that takes some seconds.
func (d *database) sleeping(seconds int) sqlfence.Func {
	if d.Dialect == sqlfence.MySQL {
		return d.exec(fmt.Sprintf("DO SLEEP(%d)", seconds))
	}
	return d.exec(fmt.Sprintf("SELECT pg_sleep(%d)", seconds))
}

var quiet = sqlfence.Config{Hooks: ownership.Hooks{}}

// The plain driver finishes each case, because it has no timeouts.
func TestSlowWorkFinishesInItsFirstAttempt(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	tests := map[string]func(*testing.T){
		"five jobs in a pgxpool of four":      jobsInAFullPool(sqlfence.PostgreSQL, func(l *location) { l.Pool = 4 }),
		"five jobs in a pool of four/pgx":     jobsInAFullPool(sqlfence.PostgreSQL, func(*location) {}),
		"five jobs in a pool of four/pq":      jobsInAFullPool(sqlfence.PostgreSQL, func(l *location) { l.Driver = "postgres" }),
		"five jobs in a pool of four/mysql":   jobsInAFullPool(sqlfence.MySQL, func(*location) {}),
		"ALTER TABLE behind PgBouncer/pgx":    alterBehindPgBouncer("pgx", "&default_query_exec_mode=simple_protocol"),
		"ALTER TABLE behind PgBouncer/pq":     alterBehindPgBouncer("postgres", "&binary_parameters=yes"),
		"a table lock":                        waitForTableLock,
		"a tunnel with an address of its own": throughTunnel,
		"another leader is refused":           besideARefusedLeader,
		"logins of 6 s":                       slowLogins,
	}
	for name, run := range map[string]func(*replica, string, leaderWork){"job": (*replica).runJob, "leader": (*replica).lead} {
		tests["tenants are down/"+name] = func(t *testing.T) { run(newReplica(t), name, serveTenants(t)) }
		for _, dialect := range servers {
			tests[fmt.Sprint("progress writes time out/", name, "/", dialect)] = func(t *testing.T) { run(newReplica(t), name, writeProgress(t, dialect)) }
		}
	}
	together(t, tests)
}

// The fifth job waits for the pool.
func jobsInAFullPool(dialect sqlfence.Dialect, change func(*location)) func(*testing.T) {
	return func(t *testing.T) {
		d := newDatabase(t, dialect).with(t, change)
		if d.Pool == 0 {
			d.db.SetMaxOpenConns(4)
		}
		f := d.fence(quiet)
		r := newReplica(t)
		var jobs sync.WaitGroup
		defer jobs.Wait()
		var running atomic.Int32
		for i := range 4 {
			jobs.Go(func() {
				r.runJob(fmt.Sprint("job", i), writing(f, func(ctx context.Context, tx *sql.Tx) error {
					running.Add(1)
					return d.sleeping(60)(ctx, tx)
				}))
			})
		}
		testutil.Until(t, patience, "a full pool", func() bool { return running.Load() >= 4 })
		r.runJob("fifth", writing(f, d.sleeping(0)))
	}
}

func alterBehindPgBouncer(driver, parameters string) func(*testing.T) {
	return func(t *testing.T) {
		const poolSize = 3
		direct := newDatabase(t, sqlfence.PostgreSQL)
		address := startPgBouncer(t, direct, poolSize)
		d := direct.with(t, func(l *location) {
			l.Address = address
			l.Driver = driver
			l.Parameters = parameters
		})
		d.db.SetConnMaxIdleTime(0)
		var queries sync.WaitGroup
		defer queries.Wait()
		newReplica(t).lead("migration", writing(d.fence(quiet), func(ctx context.Context, tx *sql.Tx) error {
			if err := d.exec("ALTER TABLE counters ADD COLUMN added int")(ctx, tx); err != nil {
				return err
			}
			for range 2 * poolSize {
				queries.Go(func() { _, _ = d.db.Exec("SELECT * FROM counters") })
			}
			return d.sleeping(50)(ctx, tx)
		}))
	}
}

func waitForTableLock(t *testing.T) {
	d := newDatabase(t, sqlfence.PostgreSQL)
	blocker, err := d.db.Begin()
	testutil.Must(t, err)
	_, err = blocker.Exec("LOCK TABLE counters")
	testutil.Must(t, err)
	defer time.AfterFunc(70*time.Second, func() { _ = blocker.Rollback() }).Stop()
	r := newReplica(t)
	r.lead("leader", writing(d.fence(quiet), d.exec("UPDATE counters SET n = 1")))
	if r.waits.Load() != 1 {
		t.Errorf("the wait was reported %d times", r.waits.Load())
	}
}

// Each transaction needs a login, which takes longer than Config.Timeout.
func slowLogins(t *testing.T) {
	d := newDatabase(t, sqlfence.PostgreSQL)
	config, err := pgx.ParseConfig(fmt.Sprintf("postgres://root@%s/%s?sslmode=disable", d.Address, d.location.Name))
	testutil.Must(t, err)
	var slow atomic.Bool
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if slow.Load() {
			_ = retry.Sleep(ctx, 6*time.Second)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	d.db = stdlib.OpenDB(*config)
	defer d.db.Close()
	f := d.fence(quiet)
	d.db.SetMaxIdleConns(0)
	slow.Store(true)
	newReplica(t).lead("leader", writing(f, d.sleeping(40)))
}

// serveTenants gives each of eight tenants 10 s. The first four are down.
func serveTenants(t *testing.T) leaderWork {
	d := newDatabase(t, sqlfence.PostgreSQL)
	var fences []*sqlfence.Fence
	for i := range 8 {
		relay, err := faultproxy.NewBalancer(d.Address)
		testutil.Must(t, err)
		t.Cleanup(relay.Down)
		fences = append(fences, d.with(t, func(l *location) { l.Address = relay.Address() }).fence(quiet))
		if i < 4 {
			relay.Down()
		}
	}
	return func(ctx context.Context, tenure *ownership.Tenure) error {
		for _, f := range fences {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			_ = writing(f, d.exec("UPDATE counters SET n = n + 1 WHERE id = 0"))(ctx, tenure)
			cancel()
		}
		if served := d.number("SELECT n FROM counters WHERE id = 0"); served != 4 {
			return fmt.Errorf("%d tenants were served", served)
		}
		return nil
	}
}

// writeProgress runs a statement of 55 s, behind which other writes of the same Writer time out.
func writeProgress(t *testing.T, dialect sqlfence.Dialect) leaderWork {
	d := newDatabase(t, dialect)
	f := d.fence(quiet)
	return func(ctx context.Context, tenure *ownership.Tenure) error {
		w, err := f.TakeOver(ctx, tenure, "a")
		if err != nil {
			return err
		}
		var progress sync.WaitGroup
		defer progress.Wait()
		running, stop := context.WithCancel(ctx)
		defer stop()
		progress.Go(func() {
			for retry.Sleep(running, 2*time.Second) == nil {
				ctx, cancel := context.WithTimeout(running, 3*time.Second)
				_, _ = w.Write(ctx, d.sleeping(0))
				cancel()
			}
		})
		_, err = w.Write(ctx, d.sleeping(55))
		return err
	}
}

// tunnelConn has the address of its proxy, as a connection through SOCKS does.
type tunnelConn struct{ net.Conn }

func (tunnelConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func throughTunnel(t *testing.T) {
	d := newDatabase(t, sqlfence.PostgreSQL)
	config, err := pgx.ParseConfig(fmt.Sprintf("postgres://root@%s/%s?sslmode=disable", d.Address, d.location.Name))
	testutil.Must(t, err)
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != d.Address {
			return nil, fmt.Errorf("the tunnel does not lead to %s", address)
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return tunnelConn{conn}, err
	}
	d.db = stdlib.OpenDB(*config)
	defer d.db.Close()
	newReplica(t).lead("leader", writing(d.fence(quiet), d.sleeping(45)))
}

// The server refuses the other leader's connection, because the first one has the only one that their role may open.
func besideARefusedLeader(t *testing.T) {
	admin := newDatabase(t, sqlfence.PostgreSQL)
	role := admin.location.Name + "_limited"
	for _, statement := range []string{
		"CREATE ROLE " + role + " LOGIN CONNECTION LIMIT 1",
		"GRANT ALL ON SCHEMA public TO " + role,
		"GRANT ALL ON ALL TABLES IN SCHEMA public TO " + role,
	} {
		_, err := admin.db.Exec(statement)
		testutil.Must(t, err)
	}
	d := admin.with(t, func(l *location) { l.User = role })
	f := d.fence(quiet)
	r := newReplica(t)
	refused, stop := context.WithCancel(t.Context())
	var other sync.WaitGroup
	defer other.Wait()
	defer stop()
	r.lead("first", writing(f, func(ctx context.Context, tx *sql.Tx) error {
		other.Go(func() { _ = ownership.Run(refused, r.own, "other", writing(f, d.sleeping(0))) })
		return d.sleeping(45)(ctx, tx)
	}))
}
