package manual

import (
	"context"
	"database/sql"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// docs/guides/sink.md
func TestCassandraSinkContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	nodes := newCassandra(t, lasting)
	db := nodes.client(t, nil)
	input := b.newTopic(t)
	config := sink.Config{Kafka: b.group(input), Client: b.options(nil), Session: db.Session(), Journal: nodes.config.JournalConfig(journalTable)}
	apply := func(r *kgo.Record) ([]cassandra.Statement, error) {
		return []cassandra.Statement{insert(journalTable, input.name, string(r.Value))}, nil
	}
	run := func(ctx context.Context) error { return sink.Run(ctx, config, apply) }
	copyWithRestart(t, input, run, func() []string { return values(t, db, journalTable, input.name) })
}

// docs/guides/sql.md
func TestSQLSinkContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	db := newDatabase(t)
	input := b.newTopic(t)
	config := sqlsink.Config{Kafka: b.group(input), Client: b.options(nil), Fence: db.fence}
	apply := func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		for _, r := range records {
			if err := insertRow(string(r.Value))(ctx, tx); err != nil {
				return err
			}
		}
		return nil
	}
	run := func(ctx context.Context) error { return sqlsink.Run(ctx, config, apply) }
	copyWithRestart(t, input, run, func() []string { return db.values(t) })
}

// copyWithRestart runs a sink twice, and checks that it has stored each record once.
func copyWithRestart(t *testing.T, input *topic, run func(context.Context) error, stored func() []string) {
	for _, batch := range [][]string{numbers(1, 3), numbers(4, 6)} {
		stop := inBackground(t, run)
		input.send(batch...)
		testutil.Until(t, patience, "the sink has stored the batch", func() bool { return slices.Contains(stored(), batch[len(batch)-1]) })
		stop()
	}
	wantValues(t, stored(), numbers(1, 6)...)
}

// docs/guides/outbox.md
func TestRelayContinuesAfterARestart(t *testing.T) {
	t.Parallel()
	b := newKafka(t, lasting)
	db := newDatabase(t)
	_, err := db.Exec(outbox.Schema)
	testutil.Must(t, err)
	events := b.newTopic(t)
	for _, value := range numbers(1, 2) {
		stop := inBackground(t, outbox.Relay{DB: db.DB, Kafka: b.client(t, nil), Topic: events.name}.Run)
		tx, err := db.Begin()
		testutil.Must(t, err)
		testutil.Must(t, outbox.Add(t.Context(), tx, recordKey, []byte(value)))
		testutil.Must(t, tx.Commit())
		events.readThrough(value)
		stop()
	}
	events.want(numbers(1, 2)...)
}
