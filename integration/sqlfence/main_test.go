//go:build linux

// Package sqlfence_test runs the SQL fence on PostgreSQL, MariaDB and SQLite.
package sqlfence_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

func TestMain(m *testing.M) {
	_ = mysql.SetLogger(&mysql.NopLogger{})
	if spec := os.Getenv(ownerVariable); spec != "" {
		runOwner(spec)
	} else if spec := os.Getenv(consumerVariable); spec != "" {
		runConsumer(spec)
	} else if spec := os.Getenv(crashVariable); spec != "" {
		runCrashingOwner(spec)
	} else {
		os.Exit(cluster.Run(m))
	}
}

var (
	servers = []sqlfence.Dialect{sqlfence.PostgreSQL, sqlfence.MySQL}
	all     = []sqlfence.Dialect{sqlfence.PostgreSQL, sqlfence.MySQL, sqlfence.SQLite}
)

// location says how to reach a database.
type location struct {
	Dialect       sqlfence.Dialect
	Address, Name string
	Driver, User  string // if not the usual ones
	Interpolate   bool   // on MySQL, saves preparing each statement
	Parameters    string // further ones for PostgreSQL, each with a leading &
	Pool          int    // the size of a pgxpool below database/sql, or 0
	Isolation     string // the sessions' default level, such as repeatable-read
}

func (l location) open() *sql.DB {
	driver, source := "sqlite", l.Name+"?_pragma=busy_timeout(1000)&_pragma=journal_mode(WAL)"
	switch l.Dialect {
	case sqlfence.PostgreSQL:
		driver, source = "pgx", fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable&application_name=%s%s", cmp.Or(l.User, "root"), l.Address, l.Name, l.Driver, l.Parameters)
	case sqlfence.MySQL:
		driver, source = "mysql", fmt.Sprintf("root@tcp(%s)/%s?interpolateParams=%t", l.Address, l.Name, l.Interpolate)
	}
	if l.Pool > 0 {
		pool, err := pgxpool.New(context.Background(), fmt.Sprint(source, "&pool_max_conns=", l.Pool))
		if err != nil {
			panic(err)
		}
		db := sql.OpenDB(closingConnector{stdlib.GetPoolConnector(pool), pool})
		db.SetMaxIdleConns(0) // as stdlib.OpenDBFromPool does
		return db
	}
	db, err := sql.Open(cmp.Or(l.Driver, driver), source+l.isolationParameter())
	if err != nil {
		panic(err)
	}
	db.SetConnMaxIdleTime(time.Second)
	return db
}

// closingConnector closes its pool together with the sql.DB.
type closingConnector struct {
	sqldriver.Connector
	pool *pgxpool.Pool
}

func (c closingConnector) Close() error {
	go c.pool.Close() // It waits for the connections in use.
	return nil
}

func (l location) isolationParameter() string {
	switch {
	case l.Isolation == "":
		return ""
	case l.Dialect == sqlfence.PostgreSQL:
		return "&default_transaction_isolation=" + strings.ReplaceAll(l.Isolation, "-", "%20")
	case os.Getenv("TENURE_TEST_MYSQLD") != "":
		return "&transaction_isolation='" + l.Isolation + "'"
	}
	return "&tx_isolation='" + l.Isolation + "'"
}

// bind converts ? to the dialect's placeholders.
func (l location) bind(statement string) string {
	for n := 1; l.Dialect == sqlfence.PostgreSQL && strings.Contains(statement, "?"); n++ {
		statement = strings.Replace(statement, "?", fmt.Sprint("$", n), 1)
	}
	return statement
}

func (l location) exec(statement string, args ...any) sqlfence.Func {
	return func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, l.bind(statement), args...)
		return err
	}
}

// database is a new database with the fence's tables, an empty table effects, and counters 0 and 1.
type database struct {
	testing.TB
	location
	db     *sql.DB
	server *cluster.Cluster
}

func newDatabase(t testing.TB, dialect sqlfence.Dialect) *database {
	return newDatabaseOn(t, dialect, cluster.SQL.ForTest)
}

func newDatabaseOn(t testing.TB, dialect sqlfence.Dialect, start func(cluster.SQL, testing.TB) *cluster.Cluster) *database {
	_, benchmark := t.(*testing.B) // tests use the driver's default, and benchmarks its fastest setting
	d := &database{TB: t, location: location{Dialect: dialect, Interpolate: benchmark}}
	switch dialect {
	case sqlfence.PostgreSQL:
		d.server = start(cluster.PostgreSQL, t)
		d.Address, d.location.Name = d.server.Addresses()[0]+":5432", "postgres"
	case sqlfence.MySQL:
		d.server = start(cluster.MariaDB, t)
		d.Address = d.server.Addresses()[0] + ":3306"
	}
	name := filepath.Join(t.TempDir(), "test.db")
	if d.server != nil {
		name, d.db = newName(), d.open()
		defer d.db.Close()
		testutil.Await(t, patience, d.db.Ping)
		d.run("CREATE DATABASE " + name)
	}
	d.location.Name = name
	d.db = d.open()
	t.Cleanup(func() { d.db.Close() })
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), d.db, dialect))
	d.run("CREATE TABLE effects (place varchar(40), effect varchar(100))", "CREATE TABLE counters (id int PRIMARY KEY, n bigint)", "INSERT INTO counters VALUES (0, 0), (1, 0)")
	return d
}

// with returns the database with a new connection pool for a changed location.
func (d *database) with(t testing.TB, change func(*location)) *database {
	other := &database{TB: t, location: d.location, server: d.server}
	change(&other.location)
	other.db = other.open()
	t.Cleanup(func() { other.db.Close() })
	return other
}

func onEach(t *testing.T, dialects []sqlfence.Dialect, test func(*testing.T, *database)) {
	for _, dialect := range dialects {
		t.Run(string(dialect), func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase(t, dialect))
		})
	}
}

func onEachServerDriver(t *testing.T, test func(*testing.T, *database)) {
	for name, dialect := range map[string]sqlfence.Dialect{"pgx": sqlfence.PostgreSQL, "postgres": sqlfence.PostgreSQL, "mysql": sqlfence.MySQL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase(t, dialect).with(t, func(l *location) { l.Driver = name }))
		})
	}
}

func (d *database) run(statements ...string) {
	d.Helper()
	for _, s := range statements {
		_, err := d.db.Exec(s)
		testutil.Must(d.TB, err)
	}
}

func (d *database) number(query string) (n int64) {
	d.Helper()
	testutil.Must(d.TB, d.db.QueryRow(query).Scan(&n))
	return n
}

func (d *database) fence(cfg sqlfence.Config) *sqlfence.Fence {
	d.Helper()
	cfg.Dialect = d.Dialect
	f, err := sqlfence.New(d.Context(), d.db, cfg)
	testutil.Must(d.TB, err)
	return f
}

func (d *database) takeOver(cfg sqlfence.Config, name string, token ownership.Token) *sqlfence.Writer {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), 2*time.Minute)
	defer cancel()
	w, err := d.fence(cfg).TakeOverAs(ctx, fence.Stamp{Token: token}, name)
	testutil.Must(d.TB, err)
	return w
}

type troubleHook func(ownership.TroubleEvent)

func (h troubleHook) OnTrouble(e ownership.TroubleEvent) { h(e) }

func newName() string { return "t" + strings.ToLower(rand.Text()[:10]) }

// patience limits a wait for a condition.
const patience = 2 * time.Minute
