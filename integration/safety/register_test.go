//go:build linux

package safety_test

import (
	"context"
	"errors"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// method is a way to access a register, and the name of its table.
type method string

const (
	fenced    method = "fenced"
	journaled method = "journaled"
	unfenced  method = "unfenced" // the control
)

type writer interface {
	Write(context.Context, ...cassandra.Statement) (fence.Verdict, error)
	Query(context.Context, string, ...any) *gocql.Query
}

// store opens the registers of one keyspace.
type store struct {
	db       *gocql.Session
	keyspace string
	fence    *cassandra.Fence
	journal  *cassandra.Journal
}

func newStore(ctx context.Context, db *gocql.Session, cfg cassandra.Config) (store, error) {
	f, err := cassandra.NewFence(ctx, db, cassandra.FenceConfig{Keyspace: cfg.Keyspace, Table: string(fenced), Serial: cfg.Serial, DataCenter: cfg.DataCenter})
	if err != nil {
		return store{}, err
	}
	j, err := cassandra.NewJournal(ctx, db, cassandra.JournalConfig{Keyspace: cfg.Keyspace, Tables: []string{string(journaled)}, Serial: cfg.Serial, DataCenter: cfg.DataCenter})
	return store{db, cfg.Keyspace, f, j}, err
}

// takeOver passes on only the tenure's stamp. That disables the client's own checks, so the server must refuse late writes.
func (s store) takeOver(ctx context.Context, m method, t *ownership.Tenure) (r register, err error) {
	r = register{table: s.keyspace + "." + string(m), name: t.Resource()}
	switch m {
	case fenced:
		r.writer, err = s.fence.TakeOverAs(ctx, fence.StampOf(t), r.name)
	case journaled:
		r.writer, err = s.journal.TakeOverAs(ctx, fence.StampOf(t), r.name)
	case unfenced:
		r.plain = s.db
	}
	return r, err
}

// register is one stored integer, initially 0.
type register struct {
	table, name string
	writer      writer
	plain       *gocql.Session // replaces writer in the control
}

func (r register) write(ctx context.Context, value int64) (fence.Verdict, error) {
	update := `UPDATE ` + r.table + ` SET value = ? WHERE name = ? AND row = ?`
	if r.plain == nil {
		return r.writer.Write(ctx, cassandra.CQL(update, value, r.name, 0))
	}
	if err := r.plain.Query(update, value, r.name, 0).WithContext(ctx).Exec(); err != nil {
		return fence.Unknown, err
	}
	return fence.Accepted, nil
}

func (r register) read(ctx context.Context) (value int64, err error) {
	query := `SELECT value FROM ` + r.table + ` WHERE name = ? AND row = 0`
	if r.plain == nil {
		err = r.writer.Query(ctx, query, r.name).Scan(&value)
	} else {
		err = r.plain.Query(query, r.name).WithContext(ctx).Scan(&value)
	}
	if errors.Is(err, gocql.ErrNotFound) {
		return 0, nil
	}
	return value, err
}
