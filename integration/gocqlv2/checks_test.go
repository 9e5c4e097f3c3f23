package gocqlv2_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestStaleWriteIsRefused(t *testing.T) {
	for _, old := range newFixture(t).targets(t, "fenced", "plain") {
		_, err := old.set(t, "v_text", sealed("in time"))
		testutil.Must(t, err)
		_, err = old.takeOver(2)
		testutil.Must(t, err)
		verdict, err := old.set(t, "v_text", sealed("late"))
		if _, stale := errors.AsType[*fence.StaleError](gocqlv2.Error(err)); !stale || verdict != fence.Stale {
			t.Errorf("%s: got %v, %v", old.kind, verdict, err)
		}
		var stored sealed
		old.get(t, "v_text", &stored)
		if stored != "in time" {
			t.Errorf("%s: %q is stored", old.kind, stored)
		}
	}
}

func TestServerErrorsHaveTheTypesOfDriverV2(t *testing.T) {
	f := newFixture(t)
	for _, to := range f.targets(t, "fenced", "plain") {
		_, err := to.set(t, "v_ascii", "é")
		err = gocqlv2.Error(err)
		invalid, ok := errors.AsType[*v2.RequestErrInvalid](err)
		if !ok || !errors.Is(err, cassandra.ErrStatement) || !strings.Contains(invalid.Message(), "ascii") {
			t.Errorf("%s: %v", to.kind, err)
		}
	}
}

// createTables creates two tables for one test, and takes over a partition of each. {} in a statement stands for each table.
func (f *fixture) createTables(t *testing.T, name, definition string, statements ...string) []*target {
	for _, table := range []string{name + "_fenced", name + "_plain"} {
		f.exec(t, "CREATE TABLE ks."+table+" (p uuid, c int, "+definition+", PRIMARY KEY (p, c))")
		for _, text := range statements {
			f.exec(t, strings.ReplaceAll(text, "{}", table))
		}
	}
	f.exec(t, cassandra.AddColumns(keyspace, name+"_fenced"))
	return f.targets(t, name+"_fenced", name+"_plain")
}

func wantRefusal(t *testing.T, to *target, column string, value any, text string) error {
	t.Helper()
	verdict, err := to.set(t, column, value)
	if verdict != fence.NotApplied || !errors.Is(err, cassandra.ErrStatement) || !strings.Contains(err.Error(), text) {
		t.Errorf("%s, column %s: got %v, %v; want %q", to.kind, column, verdict, err, text)
	}
	return err
}

func TestWholeTupleIsRefused(t *testing.T) {
	for _, to := range newFixture(t).targets(t, "fenced", "plain") {
		wantRefusal(t, to, "v_frozen_tuple_uuid_text", pair{ID: id}, "one marker per element")
	}
}

func TestIndexesLimitWrappedValues(t *testing.T) {
	cluster.FullOnly(t)
	targets := newFixture(t).createTables(t, "indexed", "embedding vector<float, 2>, ids frozen<list<uuid>>, note text",
		"CREATE INDEX ON ks.{} (embedding) USING 'sai'", "CREATE INDEX ON ks.{} (FULL(ids))", "CREATE INDEX ON ks.{} (note)")
	for _, to := range targets {
		wantRefusal(t, to, "embedding", []float32{0, 0}, "zero vector")
		wantRefusal(t, to, "embedding", []float32{1, float32(math.NaN())}, "1e17")
		wantRefusal(t, to, "embedding", []float32{1}, "2 dimensions")
		wantRefusal(t, to, "ids", []*v2.UUID{&id, nil}, "null element")
		wantRefusal(t, to, "note", sealed(strings.Repeat("x", math.MaxUint16-2)), "index")
		_, err := to.set(t, "embedding", []float32{1, 0})
		testutil.Must(t, err)
	}
}

// strict knows only the field a.
type strict struct{}

func (strict) MarshalUDT(field string, info v2.TypeInfo) ([]byte, error) {
	if field != "a" {
		return nil, errors.New("unknown field " + field)
	}
	return v2.Marshal(info, 1)
}

func TestWrappedValuesFollowSchemaChanges(t *testing.T) {
	cluster.FullOnly(t)
	f := newFixture(t)
	f.exec(t, "CREATE TYPE ks.growing (a int)")
	targets := f.createTables(t, "altered", "fields frozen<growing>, address inet")
	fields := map[string]any{"a": 1, "b": id}
	write := func(column string, value any) {
		for _, to := range targets {
			_, err := to.set(t, column, value)
			testutil.Must(t, err)
		}
	}

	write("fields", fields)
	write("fields", strict{})
	f.exec(t, "ALTER TYPE ks.growing ADD b uuid")
	write("fields", fields)
	for _, to := range targets {
		var got map[string]any
		to.get(t, "fields", &got)
		if got["b"] != id {
			t.Errorf("%s: the added field is lost: %v", to.kind, got)
		}
		if err := wantRefusal(t, to, "fields", strict{}, "add the field b"); !errors.Is(err, cassandra.ErrStatementText) {
			t.Errorf("%s: the data is blamed: %v", to.kind, err)
		}
	}

	// The server would take the old encoding of the address as a blob.
	write("address", "::1")
	for _, to := range targets {
		f.exec(t, "ALTER TABLE ks."+to.table+" DROP address", "ALTER TABLE ks."+to.table+" ADD address blob")
	}
	write("address", "::1")
	for _, to := range targets {
		var got string
		to.get(t, "address", &got)
		if got != "::1" {
			t.Errorf("%s: %q is stored", to.kind, got)
		}
	}
}
