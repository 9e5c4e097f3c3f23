//go:build linux

package sqlfence_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sqlfence"
)

// PostgreSQL may keep the plans and statistics of a small table after it has grown.
func TestStatementsDoNotReadAllOperations(t *testing.T) {
	testutil.FullOnly(t)
	const fill = "INSERT INTO tenure_operation SELECT '%s', int8send(n), n FROM generate_series(1, %d) n"
	histories := map[string][]string{
		"new":           nil,
		"vacuumed":      {"VACUUM ANALYZE"},
		"emptied":       {fmt.Sprintf(fill, "f", 1000), "DELETE FROM tenure_operation", "ANALYZE"},
		"another fence": {fmt.Sprintf(fill, "other", 50), "ANALYZE"},
	}
	for _, driver := range []string{"pgx", "postgres"} {
		for name, history := range histories {
			t.Run(driver+"/"+name, func(t *testing.T) {
				d := newDatabase(t, sqlfence.PostgreSQL).with(t, func(l *location) { l.Driver = driver })
				d.db.SetMaxOpenConns(1)
				d.db.SetConnMaxIdleTime(0)
				d.run("ALTER TABLE tenure_operation SET (autovacuum_enabled = off)")
				d.run(history...)
				var w *sqlfence.Writer
				for range 10 {
					w = d.takeOver(sqlfence.Config{Retention: time.Hour}, "f", 1)
				}
				d.run(fmt.Sprintf(fill, "f", 300_000))
				time.Sleep(time.Second) // A purge is then due.
				d.wantFewReads("a write with a purge", func() {
					_, err := w.Do(t.Context(), "id", d.exec("SELECT 1"))
					testutil.Must(t, err)
				})
				if left := d.number("SELECT count(*) FROM tenure_operation WHERE name = 'f' AND expires <= 300000"); left != 299_500 {
					t.Fatalf("the purge has left %d expired records", left)
				}
				d.wantFewReads("a takeover", func() { d.takeOver(sqlfence.Config{}, "f", 2) })
			})
		}
	}
}

// wantFewReads needs a pool of one connection.
func (d *database) wantFewReads(what string, run func()) {
	before := d.rowsRead()
	began := time.Now()
	run()
	d.Log(what, "takes", time.Since(began))
	if n := d.rowsRead() - before; n > 10_000 {
		d.Errorf("%s reads %d rows", what, n)
	}
}
