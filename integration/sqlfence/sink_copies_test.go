//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// The database refuses one record, so the sink calls Apply several times for the others.
func TestSinkCallbacksMayChangeTheirRecords(t *testing.T) {
	t.Parallel()
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		const records, refused, prefix = 200, 120, "MAGIC"
		p := newPipeline(d, 1)
		d.run("CREATE TABLE stripped (id integer PRIMARY KEY, body varchar(50), CHECK (id <> 120))")
		var values []string
		for range records {
			values = append(values, prefix+"the body")
		}
		p.sendValues(values...)
		reject := func(ctx context.Context, tx *sql.Tx, r *kgo.Record, _ error) error {
			err := d.exec("INSERT INTO stripped VALUES (?, ?)", -r.Offset, string(r.Value))(ctx, tx)
			*r = kgo.Record{}
			return err
		}
		apply := func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			slices.Reverse(records)
			for _, r := range records {
				r.Value = r.Value[len(prefix):]
				err := d.exec("INSERT INTO stripped VALUES (?, ?)", r.Offset, string(r.Value))(ctx, tx)
				r.Topic = "other"
				r.Offset += 1000
				if err != nil {
					return err
				}
			}
			clear(records)
			return nil
		}
		s := p.runSink(sqlsink.Config{Reject: reject}, apply)
		p.awaitNumber("SELECT count(*) FROM stripped WHERE body = 'the body' AND id BETWEEN 0 AND 199", records-1)
		p.awaitNumber("SELECT coalesce(max(-id), 0) FROM stripped WHERE body = 'MAGICthe body'", refused)
		p.awaitReports(s, fmt.Sprint("rejected: record at offset ", refused, " of ", p.spec.Topic), 1)

		s.stop()
		p.sendValues(prefix + "a later one")
		p.runSink(sqlsink.Config{}, apply)
		p.awaitNumber("SELECT coalesce(max(id), 0) FROM stripped WHERE body = 'a later one'", records)
	})
}

func TestSinkRejectsTenRecordsInAnOutageByDefault(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.SQLite)
	p := newPipeline(d, 1)
	p.send(200)
	var repaired atomic.Bool
	s := p.runSink(sqlsink.Config{Reject: d.deadLetter}, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		if !repaired.Load() {
			return errors.New("unexpected status 503")
		}
		return insert(ctx, tx, records)
	})
	p.awaitReports(s, sqlsink.ErrTooManyRejections.Error(), 2)
	repaired.Store(true)
	p.awaitStored(200)
	p.awaitNumber("SELECT count(*) FROM effects WHERE place = 'dead'", 10)
}

func TestSinkPassesScatteredBadRecordsByDefault(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.SQLite)
	p := newPipeline(d, 1)
	p.send(300)
	s := p.runSink(sqlsink.Config{Reject: d.deadLetter}, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		if slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.Offset%5 == 0 }) {
			return errors.New("bad")
		}
		return insert(ctx, tx, records)
	})
	p.awaitStored(300)
	p.awaitNumber("SELECT count(*) FROM effects WHERE place = 'dead'", 60)
	if s.count(sqlsink.ErrTooManyRejections.Error()) > 0 {
		t.Error("the partition was blocked")
	}
}
