//go:build linux

package cli

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

const (
	python      = "/usr/bin/python3" // Debian installs the drivers for this interpreter.
	pythonFiles = "../../examples/python/"
	recipesPage = "../../docs/guides/other-languages.md"
)

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	testutil.Must(t, err)
	return string(text)
}

// documented returns the statements of the page's first SQL block that contains text.
func documented(t *testing.T, page, text string) []string {
	for _, block := range regexp.MustCompile("(?s)```sql\n(.*?);\n```").FindAllStringSubmatch(readFile(t, page), -1) {
		if strings.Contains(block[1], text) {
			return strings.Split(block[1], ";\n")
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return nil
}

func TestPageShowsTheStatementsOfThePrograms(t *testing.T) {
	bare := func(text string) string { // without placeholders, quotes and white space
		return regexp.MustCompile(`:\w+|%(\(\w+\))?s|["\s]`).ReplaceAllString(text, "")
	}
	for text, program := range map[string]string{"IF fence = null": "cql_fence.py", "fence_batch = :batch": "cql_fence.py", "SET LOCAL": "sql_fence.py"} {
		for _, statement := range documented(t, recipesPage, text) {
			if !strings.Contains(bare(readFile(t, pythonFiles+program)), bare(statement)) {
				t.Errorf("%s does not have %s", program, statement)
			}
		}
	}
}

func needPython(t *testing.T, driver string) {
	if err := start(t, "env", python, "-c", "import "+driver).result(); err != nil {
		report := t.Skipf
		if os.Getenv("CI") != "" {
			report = t.Fatalf
		}
		report("left out: apt-get install python3-%s: %v", driver, err)
	}
}

// recipe is one of the Python programs, with its storage.
type recipe struct {
	program string
	args    []string
	// writers returns the token of each entry of an account, oldest first.
	writers func(account string) []int64
	// takeOver uses the Go fence, and returns a fenced write that adds no entry.
	takeOver func(stamp fence.Stamp) (write func() error)
}

func (r recipe) command() []string {
	return append([]string{python, pythonFiles + r.program}, r.args...)
}

func TestPythonProgramsAreFenced(t *testing.T) {
	testutil.FullOnly(t)
	f := sharedFixture(t)
	t.Run("CQL", func(t *testing.T) { testCQLRecipe(t, f) })
	t.Run("SQL", func(t *testing.T) { testSQLRecipe(t, f) })
}

func testCQLRecipe(t *testing.T, f *fixture) {
	t.Parallel()
	needPython(t, "cassandra")
	create := strings.Replace(documented(t, recipesPage, "STATIC")[0], "ledger", f.name+".ledger", 1)
	f.exec(t, "%s AND default_time_to_live = 3600", create)
	goFence, err := cassandra.NewFence(t.Context(), f.db, cassandra.FenceConfig{Keyspace: f.name, Table: "ledger", AllowSingleReplica: true, Hooks: ownership.Hooks{}})
	testutil.Must(t, err)
	host := strings.TrimSuffix(f.hosts["cassandra"][0], ":9042")
	r := recipe{program: "cql_fence.py", args: []string{host, f.name}}
	r.writers = func(account string) (tokens []int64) {
		rows := f.db.Query("SELECT writer FROM "+f.name+".ledger WHERE account = ? AND entry > 0 ORDER BY entry", account).Iter()
		for token := int64(0); rows.Scan(&token); {
			tokens = append(tokens, token)
		}
		testutil.Must(t, rows.Close())
		return tokens
	}
	r.takeOver = func(stamp fence.Stamp) func() error {
		w, err := goFence.TakeOverAs(t.Context(), stamp, stamp.Resource)
		testutil.Must(t, err)
		return func() error {
			_, err := w.Write(t.Context(), cassandra.CQL("INSERT INTO "+f.name+".ledger (account, entry) VALUES (?, 0)", stamp.Resource))
			return err
		}
	}
	r.test(t, f.commands["cassandra"])
	t.Run("Kubernetes", func(t *testing.T) { testDeployment(t, f, r, readManifest(t)) })
	t.Run("systemd", func(t *testing.T) { testDeployment(t, f, r, readUnit(t)) })
}

// newDatabase returns a database of that name and its URL.
func newDatabase(t *testing.T, kind cluster.SQL, name string) (*sql.DB, string) {
	address := kind.ForTest(t).Addresses()[0]
	driver, prefix, existing := "pgx", "postgresql://root@"+address+"/", "postgres"
	if kind == cluster.MariaDB {
		driver, prefix, existing = "mysql", "root@tcp("+address+")/", ""
	}
	open := func(name string) *sql.DB {
		db, err := sql.Open(driver, prefix+name)
		testutil.Must(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	admin := open(existing)
	testutil.Await(t, patience, admin.Ping)
	execSQL(t, admin, "CREATE DATABASE "+name)
	return open(name), prefix + name
}

func execSQL(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := db.Exec(statement)
		testutil.Must(t, err)
	}
}

func testSQLRecipe(t *testing.T, f *fixture) {
	t.Parallel()
	needPython(t, "psycopg")
	db, url := newDatabase(t, cluster.PostgreSQL, f.name)
	execSQL(t, db, documented(t, recipesPage, "bytea")...)
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), db, sqlfence.PostgreSQL))
	goFence, err := sqlfence.New(t.Context(), db, sqlfence.Config{Dialect: sqlfence.PostgreSQL, Hooks: ownership.Hooks{}})
	testutil.Must(t, err)
	r := recipe{program: "sql_fence.py", args: []string{url}}
	r.writers = func(account string) (tokens []int64) {
		rows, err := db.Query("SELECT writer FROM ledger WHERE account = $1 ORDER BY entry", account)
		testutil.Must(t, err)
		for token := int64(0); rows.Next(); {
			testutil.Must(t, rows.Scan(&token))
			tokens = append(tokens, token)
		}
		testutil.Must(t, rows.Err())
		return tokens
	}
	r.takeOver = func(stamp fence.Stamp) func() error {
		w, err := goFence.TakeOverAs(t.Context(), stamp, stamp.Resource)
		testutil.Must(t, err)
		return func() error {
			_, err := w.Write(t.Context(), func(context.Context, *sql.Tx) error { return nil })
			return err
		}
	}
	r.test(t, f.commands["kafka"])
	t.Run("one row", func(t *testing.T) { testOneRowRule(t, db) })
}

func (r recipe) test(t *testing.T, tenure command) {
	t.Run("frozen", func(t *testing.T) { r.testFrozenProgramIsRefused(t, tenure) })
	t.Run("with the Go fence", r.testSharesTheGoFence)
	t.Run("rules", func(t *testing.T) {
		t.Parallel()
		tests := "testdata/" + strings.Replace(r.program, ".py", "_test.py", 1)
		start(t, "env", append([]string{"PYTHONPATH=" + pythonFiles, python, "-B", tests}, r.args...)...).want(0, "\nOK")
	})
}

// descendants returns a process and all below it, parents first.
func descendants(pid int) []int {
	pids := []int{pid}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		status, _ := os.ReadFile("/proc/" + entry.Name() + "/status")
		if child, err := strconv.Atoi(entry.Name()); err == nil && strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", pid)) {
			pids = append(pids, descendants(child)...)
		}
	}
	return pids
}

func signalEach(s syscall.Signal, pids []int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, s) // An earlier signal may have ended the process.
	}
}

func (r recipe) testFrozenProgramIsRefused(t *testing.T, tenure command) {
	t.Parallel()
	const account = "frozen"
	run := tenure.with("--ttl=7s", "run", account, "--").with(r.command()...)
	owner := run.start(t)
	owner.await("wrote entry 2 ")
	// A freeze in the middle of a request can end the program with an unknown outcome instead, and then another round follows.
	for round, refused := 1, false; !refused; round++ {
		successor := run.start(t)
		frozen := descendants(owner.Process.Pid)
		signalEach(syscall.SIGSTOP, frozen)
		successor.await("wrote entry")
		signalEach(syscall.SIGCONT, frozen[2:]) // The program resumes before tenure and its supervisor can kill it.
		ended := regexp.MustCompile("refused: |Traceback")
		testutil.Until(t, patience, "the program has failed", func() bool { return ended.MatchString(owner.output()) })
		signalEach(syscall.SIGCONT, frozen[:2])
		owner.want(124, "the lock was lost")
		refused = strings.Contains(owner.output(), "refused: ")
		if !refused && round == 4 {
			t.Fatalf("the program was never refused:\n%s", owner.output())
		}
		owner = successor
	}
	testutil.Must(t, owner.Process.Signal(syscall.SIGTERM))
	owner.want(128+int(syscall.SIGTERM), "")
	if writers := r.writers(account); !slices.IsSorted(writers) || len(slices.Compact(slices.Clone(writers))) < 2 {
		t.Errorf("the entries have the tokens %v, want those of each owner in turn", writers)
	}
}

func (r recipe) testSharesTheGoFence(t *testing.T) {
	t.Parallel()
	const account = "shared"
	withToken := func(token string) *process {
		return start(t, "env", append([]string{"TENURE_RESOURCE=" + account, "TENURE_TOKEN=" + token}, r.command()...)...)
	}
	write := r.takeOver(fence.Stamp{Resource: account, Token: 5})
	testutil.Must(t, write())
	withToken("4").want(1, "refused: ")
	program := withToken("6")
	program.await("wrote entry 1 ")
	if err := write(); !errors.Is(err, fence.ErrStale) {
		t.Errorf("the former owner's write: %v, want ErrStale", err)
	}
	write = r.takeOver(fence.Stamp{Resource: account, Token: 7})
	program.want(1, "refused: ")
	testutil.Must(t, write())
}

// testOneRowRule runs the statement in docs/guides/fencing.md on a new row and on one from before the fence.
func testOneRowRule(t *testing.T, db *sql.DB) {
	execSQL(t, db, "CREATE TABLE shard (id text PRIMARY KEY, state text, fence bigint)", "INSERT INTO shard (id) VALUES ('old')")
	statement := documented(t, "../../docs/guides/fencing.md", "INSERT INTO shard")[0]
	for _, id := range []string{"new", "old"} {
		for _, write := range []struct{ token, rows int64 }{{2, 1}, {2, 1}, {1, 0}, {3, 1}, {2, 0}} {
			result, err := db.Exec(statement, id, "state", write.token)
			testutil.Must(t, err)
			if rows, _ := result.RowsAffected(); rows != write.rows {
				t.Errorf("the %s row, token %d: %d rows changed, want %d", id, write.token, rows, write.rows)
			}
		}
	}
}

func TestMySQLRecipeKeepsTheHighestToken(t *testing.T) {
	cluster.FullOnly(t)
	db, _ := newDatabase(t, cluster.MariaDB, "recipe")
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), db, sqlfence.MySQL))
	begin := func(token int64) (tx *sql.Tx, installed int64) {
		tx, err := db.Begin()
		testutil.Must(t, err)
		values := strings.NewReplacer(":name", "'ledger'", ":token", fmt.Sprint(token))
		statements := documented(t, recipesPage, "GREATEST")
		for _, statement := range statements[:2] {
			_, err := tx.Exec(values.Replace(statement))
			testutil.Must(t, err)
		}
		testutil.Must(t, tx.QueryRow(values.Replace(statements[2])).Scan(&installed))
		return tx, installed
	}
	paused, _ := begin(1)
	for _, write := range []struct{ token, installed int64 }{{2, 2}, {2, 2}, {1, 2}, {3, 3}} {
		tx, installed := begin(write.token) // The first waits until the server ends the paused session.
		testutil.Must(t, tx.Commit())
		if installed != write.installed {
			t.Errorf("token %d: the fence is %d, want %d", write.token, installed, write.installed)
		}
	}
	if paused.Commit() == nil {
		t.Error("the paused transaction has committed")
	}
}
