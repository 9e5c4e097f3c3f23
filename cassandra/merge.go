package cassandra

import (
	"context"
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// merge combines the first n of a sequence of writes into statements for one [Writer.Write], with the same result
// as applying them in order.
//
// It drops a statement if a later one with the same text overwrites the same columns of the same row. It stops
// before a write that changes an earlier row in any other way, has a condition, or exceeds the batch limits.
//
// A non-nil error belongs to writes[n]; the first n writes are still valid. It prepares statements but executes
// none.
func (w *Writer) merge(ctx context.Context, writes ...[]Statement) (stmts []Statement, n int, err error) {
	if err := checkContext(ctx); err != nil {
		return nil, 0, err
	}
	m := merger{last: map[string]lastWrite{}, texts: map[string]bool{}, maxBytes: min(maxBatchBytes, w.f.cfg.MaxWriteBytes)}
	for _, write := range writes {
		c := &call{}
		if err := w.bindAll(ctx, c, write); err != nil {
			return m.statements(), n, err
		}
		if !m.add(write, c) {
			break
		}
		n++
		if c.Alone || len(m.texts) >= cqlclient.MaxTexts {
			break
		}
	}
	return m.statements(), n, nil
}

// merger accumulates the statements of one batch.
type merger struct {
	stmts           []*Statement         // nil where overwritten
	last            map[string]lastWrite // by row
	texts           map[string]bool
	rows            int // number of non-nil stmts
	bytes, maxBytes int
}

// lastWrite identifies the latest statement that changed a row.
type lastWrite struct {
	index       int
	replaceable bool // a statement with the same text may replace it
}

// add appends a write, or returns false if it belongs in the next batch.
func (m *merger) add(write []Statement, c *call) bool {
	if len(m.stmts) > 0 && (c.Alone || m.rows+c.Rows > maxMergedRows || m.bytes+c.Bytes > m.maxBytes) {
		return false
	}
	touched := make([][]string, len(write))
	for i, ps := range c.Value.bound {
		touched[i] = changedRows(c.Value.stmts[i].Args, ps)
		for _, row := range touched[i] {
			if old, ok := m.last[row]; ok && !(old.replaceable && m.stmts[old.index].text == write[i].text && overwrites(write[i], ps)) {
				return false
			}
		}
	}
	before := len(m.stmts)
	for i := range write {
		m.stmts = append(m.stmts, &write[i])
		m.texts[write[i].text] = true
		for _, row := range touched[i] {
			old, ok := m.last[row]
			switch {
			case !ok:
				m.last[row] = lastWrite{before + i, len(touched[i]) == 1}
			case old.index < before:
				m.stmts[old.index] = nil
				m.rows--
				m.last[row] = lastWrite{before + i, true}
			default: // one write changes the row twice
				m.last[row] = lastWrite{before + i, false}
			}
		}
	}
	m.rows, m.bytes = m.rows+c.Rows, m.bytes+c.Bytes
	return true
}

func (m *merger) statements() []Statement {
	var list []Statement
	for _, s := range m.stmts {
		if s != nil {
			list = append(list, *s)
		}
	}
	return list
}

// changedRows returns the keys of the rows that a statement changes.
func changedRows(args []any, ps binder.Bound) (rows []string) {
	if ps.Row != nil {
		key, _ := rowKey(args, ps.Row)
		rows = append(rows, key)
	}
	if ps.Static {
		rows = append(rows, staticRow)
	}
	return rows
}

// overwrites reports whether s fully replaces an earlier statement with the same text and row.
func overwrites(s Statement, ps binder.Bound) bool {
	return !ps.Unbatchable && !slices.ContainsFunc(s.args, cqlvalue.IsUnset) && ps.Overwrites()
}

// maxMergedRows exceeds maxBatchRows because a caller of merge has a backlog, and needs throughput more than latency.
const maxMergedRows = 1000
