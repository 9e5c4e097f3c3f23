//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

// The cases mostly wait for timeouts, so run them with -parallel 32.
func TestContract(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		levels := []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable, sql.LevelReadCommitted, sql.LevelRepeatableRead}
		var declines []fencetest.Capability
		if d.Dialect == sqlfence.SQLite { // it has no network
			levels, declines = levels[:2], append(declines, fencetest.Faults)
		}
		for _, level := range levels {
			t.Run(level.String(), func(t *testing.T) {
				if level != sql.LevelDefault {
					cluster.FullOnly(t)
				}
				fencetest.Run(t, fencetest.Harness{Declines: declines, New: func(t testing.TB) *fencetest.Place { return newPlace(t, d.location, level) }})
			})
		}
	})
}

func TestWritesUseTheRequestsGuard(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) { guardtest.Run(t, newPlace(t, d.location, sql.LevelDefault)) })
}

// PostgreSQL reads the fence in another way at serializable.
func TestRivals(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable} {
			guardtest.Rivals(t, newPlace(t, d.location, level), sqlfence.ErrSuperseded)
		}
	})
}

func newPlace(t testing.TB, at location, level sql.IsolationLevel) *fencetest.Place {
	place, name := &fencetest.Place{}, newName()
	if at.Address != "" {
		p := newProxy(t, at.Address)
		at.Address, place.Strike = p.Addr().String(), p.strike
	}
	db := at.open()
	t.Cleanup(func() { db.Close() })
	f, err := sqlfence.New(t.Context(), db, sqlfence.Config{Dialect: at.Dialect, Isolation: level, Timeout: 2 * time.Second, Retention: time.Hour})
	testutil.Must(t, err)
	place.TakeOver = func(ctx context.Context, s fence.Stamp) (fencetest.Writer, error) {
		w, err := f.TakeOverAs(ctx, s, name)
		return effectWriter{w, at, db, name}, err
	}
	place.Hold = func(ctx context.Context, t *ownership.Tenure) (fencetest.Writer, error) {
		w, err := f.TakeOver(ctx, t, name)
		return effectWriter{w, at, db, name}, err
	}
	return place
}

type effectWriter struct {
	*sqlfence.Writer
	at    location
	db    *sql.DB
	place string
}

func (w effectWriter) Write(ctx context.Context, op, effect string) (fence.Verdict, error) {
	insert := w.at.exec("INSERT INTO effects VALUES (?, ?)", w.place, effect)
	if op != "" {
		return w.Do(ctx, op, insert)
	}
	return w.Writer.Write(ctx, insert)
}

func (w effectWriter) Read(ctx context.Context) (map[string]int, error) {
	rows, err := w.db.QueryContext(ctx, w.at.bind("SELECT effect FROM effects WHERE place = ?"), w.place)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	effects := map[string]int{}
	for effect := ""; rows.Next(); effects[effect]++ {
		if err := rows.Scan(&effect); err != nil {
			return nil, err
		}
	}
	return effects, rows.Err()
}
