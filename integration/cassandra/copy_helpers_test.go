package cassandra_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// site is a keyspace whose tables a test may copy or damage.
type site struct {
	cfg     cassandra.Config
	session *gocql.Session
}

// sitePatience limits a wait that has no bound of its own.
const sitePatience = 40 * time.Second

func newSite(t *testing.T, change func(*cassandra.Config)) site {
	cfg := blank(t)
	cfg.Timing = ownership.Timing{TTL: 6 * time.Second, Skew: 100 * time.Millisecond}
	cfg.PollEvery = 50 * time.Millisecond
	change(&cfg)
	s := site{cfg, connect(t, cfg)}
	testutil.Must(t, cassandra.CreateSchema(t.Context(), s.session, cfg))
	return s
}

func (s site) table(name string) string { return s.cfg.Keyspace + "." + name }

func (s site) exec(t *testing.T, cql string, args ...any) {
	t.Helper()
	testutil.Must(t, s.session.Query(cql, args...).WithContext(t.Context()).Exec())
}

// export returns a table's rows as they arrive after COPY TO and COPY FROM in cqlsh 6.2. They have no TTLs and no timestamps.
// An empty text is null, backslashes are doubled, and a partition with only static cells is lost.
func (s site) export(t *testing.T, table string) (rows []string) {
	t.Helper()
	iter := s.session.Query("SELECT JSON * FROM " + s.table(table)).WithContext(t.Context()).Iter()
	for text := ""; iter.Scan(&text); {
		var row map[string]json.RawMessage
		testutil.Must(t, json.Unmarshal([]byte(text), &row))
		for column, value := range row {
			row[column] = throughCSV(value)
		}
		if !slices.ContainsFunc([]string{"resource", "item"}, func(key string) bool { return string(row[key]) == "null" }) {
			changed, _ := json.Marshal(row)
			rows = append(rows, string(changed))
		}
	}
	testutil.Must(t, iter.Close())
	return rows
}

func throughCSV(value json.RawMessage) json.RawMessage {
	var text string
	if json.Unmarshal(value, &text) != nil {
		return value
	}
	if text == "" {
		return json.RawMessage("null")
	}
	changed, _ := json.Marshal(strings.ReplaceAll(text, `\`, `\\`))
	return changed
}

func (s site) load(t *testing.T, table string, rows []string) {
	t.Helper()
	for _, row := range rows {
		s.exec(t, "INSERT INTO "+s.table(table)+" JSON ?", row)
	}
}

// replica is one process of a site.
type replica struct {
	*cassandra.Client
	cfg cassandra.Config

	mu       sync.Mutex
	warnings []string
}

func (s site) replica(t *testing.T, name string) *replica {
	t.Helper()
	r := &replica{cfg: s.cfg}
	r.cfg.Owner = name
	r.cfg.Hooks = ownership.Hooks{r}
	var err error
	r.Client, err = cassandra.Open(t.Context(), plain(server().ForTest(t)), r.cfg)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = r.Close(ended()) })
	return r
}

// ended returns a context that does not wait for tenures that a test still holds.
func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func (r *replica) OnTrouble(e ownership.TroubleEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.warnings = append(r.warnings, e.Err.Error())
}

func (r *replica) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.warnings, "\n")
}

func (r *replica) acquire(t *testing.T, resource string) *ownership.Tenure {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), sitePatience)
	defer cancel()
	tenure, err := r.Acquire(ctx, resource)
	if err != nil {
		t.Fatalf("%v\n%s", err, r.log())
	}
	return tenure
}

// work lists the tenures whose work runs.
type work struct {
	mu      sync.Mutex
	tenures []*ownership.Tenure
}

// run lasts until ctx ends.
func (w *work) run(ctx context.Context, t *ownership.Tenure) error {
	w.mu.Lock()
	w.tenures = append(w.tenures, t)
	w.mu.Unlock()
	<-ctx.Done()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tenures = slices.DeleteFunc(w.tenures, func(other *ownership.Tenure) bool { return other == t })
	return nil
}

func (w *work) running() []*ownership.Tenure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.tenures)
}

// await waits until n resources run, each once, and returns their tenures.
func (w *work) await(t *testing.T, n int) (tenures []*ownership.Tenure) {
	t.Helper()
	testutil.Await(t, sitePatience, func() error {
		tenures = w.running()
		resources := map[string]bool{}
		for _, tenure := range tenures {
			resources[tenure.Resource()] = true
		}
		if len(tenures) != n || len(resources) != n {
			return fmt.Errorf("%d tenures of %d resources run, want %d", len(tenures), len(resources), n)
		}
		return nil
	})
	return tenures
}

func (r *replica) shards(t *testing.T) shard.Backend {
	t.Helper()
	backend, err := cassandra.Shards(t.Context(), r.Session(), r.cfg)
	testutil.Must(t, err)
	return backend
}

func (r *replica) join(t *testing.T, set string, size int, w *work) *shard.Member {
	t.Helper()
	member, err := shard.Join(t.Context(), r.shards(t), shard.Config{Name: set, Size: size, Address: r.cfg.Owner},
		func(ctx context.Context, _ int, t *ownership.Tenure) error { return w.run(ctx, t) })
	testutil.Must(t, err)
	t.Cleanup(func() { _ = member.Close(context.Background()) })
	return member
}

// schedule runs a job every second until the test ends.
func (r *replica) schedule(t *testing.T, name string, run func(context.Context, *ownership.Tenure) error) {
	job := schedule.Job{Name: name, Schedule: schedule.Every(time.Second)}
	job.Run = func(ctx context.Context, t *ownership.Tenure, _ time.Time) error { return run(ctx, t) }
	supervise(t, func() error { return schedule.Run(t.Context(), r.Client, job) })
}

// supervise runs f until the test ends, and restarts it as a supervisor would. A missing table can end it.
func supervise(t *testing.T, f func() error) {
	var running sync.WaitGroup
	running.Go(func() {
		for err := f(); t.Context().Err() == nil; err = f() {
			t.Log("restarting after:", err)
			time.Sleep(100 * time.Millisecond)
		}
	})
	t.Cleanup(running.Wait)
}
