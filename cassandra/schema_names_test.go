package cassandra

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// warnings is a hook that keeps the text of each trouble.
type warnings struct {
	mu    sync.Mutex
	texts []string
}

func (w *warnings) OnTrouble(e ownership.TroubleEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.texts = append(w.texts, e.Err.Error())
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.texts, "\n")
}

const oneReplica = " WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"

func TestNoKeyspaceIsCreatedInAnotherLetterCase(t *testing.T) {
	for _, c := range []struct{ created, stored, given string }{
		{"MyShop", "myshop", "MyShop"},
		{`"MyShop"`, "MyShop", "myshop"},
		{`"MyShop"`, "MyShop", "MYSHOP"},
	} {
		onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
			ctx := t.Context()
			db := openClient(t, cluster, developmentConfig()).Session()
			execute(t, db, "CREATE KEYSPACE "+c.created+oneReplica)
			cfg := Config{Keyspace: c.given, Owner: "a", AllowSingleReplica: true, Replication: map[string]int{"datacenter1": 1}}
			withKeyspace := *cluster
			withKeyspace.Keyspace = c.given
			errs := map[string]error{"CreateSchema": CreateSchema(ctx, db, cfg), "storedConfig": readStoredConfig(ctx, db, cfg)}
			_, errs["Open"] = Open(ctx, cluster, cfg)
			_, errs["Open with the session's keyspace"] = Open(ctx, &withKeyspace, cfg)
			_, errs["New"] = New(ctx, db, cfg)
			_, errs["Shards"] = Shards(ctx, db, cfg)
			_, errs["NewObserver"] = NewObserver(ctx, db, cfg)
			_, errs["NewFence"] = NewFence(ctx, db, cfg.FenceConfig("t"))
			_, errs["NewJournal"] = NewJournal(ctx, db, cfg.JournalConfig("t"))
			for call, err := range errs {
				if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), `use "`+c.stored+`"`) || strings.Contains(err.Error(), "run Create") {
					t.Errorf("%s of %s: got %v, want the advice to use %s", call, c.given, err, c.stored)
				}
			}
			names, err := newAdmin(db, cfg.withDefaults()).ReadKeyspaceNames(ctx)
			if err != nil || slices.Contains(names, c.given) {
				t.Errorf("the keyspaces are %q, %v", names, err)
			}
		})
	}
}

func TestOwnershipTablesAreNotCreatedUnderASecondSpelling(t *testing.T) {
	onEmptyCluster(t, 1, func(t *testing.T, cluster *gocql.ClusterConfig) {
		db := openClient(t, cluster, developmentConfig()).Session()
		var reported warnings
		second := Config{Keyspace: "App", Owner: "b", AllowSingleReplica: true, Hooks: ownership.Hooks{&reported}}
		execute(t, db, `CREATE KEYSPACE "App"`+oneReplica)
		if _, err := Open(t.Context(), cluster, second); err == nil || !strings.Contains(err.Error(), `use "app"`) {
			t.Errorf("got %v, want the advice to use app", err)
		}

		// Both exist already. They keep working, with a warning.
		statements, _ := Schema(second)
		for _, cql := range statements {
			execute(t, db, cql)
		}
		openClient(t, cluster, second)
		report, err := Check(t.Context(), db, second)
		const want = "keyspace app also has Tenure's tables"
		if err != nil || !strings.Contains(report.String(), want) || !strings.Contains(reported.String(), want) {
			t.Errorf("Check says %v, %v, and Open says %q; want %q from both", report, err, &reported, want)
		}
	})
}
