package cassandra

import (
	"context"
	"slices"

	"github.com/gocql/gocql"
)

// Merge puts writes together that are to take effect one after the other, so that one
// call of [Writer.Write] applies them in one atomic step, with one timestamp: as many of
// them, from the first on, as that allows. It returns their statements, and how many
// writes they are of.
//
// A statement that a later one of the same text overwrites, because it sets the same
// columns of the same row to plain values, is left out, as nobody could see what it
// wrote. Where later writes touch a row in another way, or have conditions, or are too
// many or too large for one step, the step ends before them.
//
// The error is that of the write after those n, if it is one that can not be written,
// as [Writer.Write] would say; those before it are good. Nothing is sent but texts to
// prepare, which happens once for each.
func (w *Writer) Merge(ctx context.Context, writes ...[]Statement) (stmts []Statement, n int, err error) {
	if err := checkContext(ctx); err != nil {
		return nil, 0, err
	}
	m := merger{last: map[string]place{}, maxBytes: min(maxGroupBytes, w.f.cfg.MaxWriteBytes)}
	for _, write := range writes {
		c := &call{rows: len(write)}
		shapes, err := w.bindAll(ctx, c, write)
		if err != nil {
			return m.rest(), n, err
		}
		if !m.add(write, shapes, c) {
			break
		}
		n++
		if c.alone {
			break
		}
	}
	return m.rest(), n, nil
}

// merger puts the statements of writes into one step.
type merger struct {
	stmts           []*Statement     // nil: overwritten
	last            map[string]place // what changed a row, and may be overwritten
	rows            int              // those of stmts that are left
	bytes, maxBytes int
}

// place is where the statement is that changed a row.
type place struct {
	at    int
	whole bool // another one of its text overwrites it
}

// add takes a write in, or reports that it must wait for the next step.
func (m *merger) add(write []Statement, shapes []shape, c *call) bool {
	if len(m.stmts) > 0 && (c.alone || m.rows+c.rows > maxGroupRows || m.bytes+c.bytes > m.maxBytes) {
		return false
	}
	touched := make([][]string, len(write))
	for i, sh := range shapes {
		touched[i] = touches(c.stmts[i].args, sh)
		for _, row := range touched[i] {
			if old, ok := m.last[row]; ok && !(old.whole && m.stmts[old.at].text == write[i].text && overwrites(write[i], sh)) {
				return false
			}
		}
	}
	before := len(m.stmts)
	for i := range write {
		m.stmts = append(m.stmts, &write[i])
		for _, row := range touched[i] {
			old, ok := m.last[row]
			switch {
			case !ok:
				m.last[row] = place{before + i, len(touched[i]) == 1}
			case old.at < before:
				m.stmts[old.at] = nil
				m.rows--
				m.last[row] = place{before + i, true}
			default: // twice in one write, which are not one after the other
				m.last[row] = place{before + i, false}
			}
		}
	}
	m.rows, m.bytes = m.rows+c.rows, m.bytes+c.bytes
	return true
}

func (m *merger) rest() []Statement {
	var list []Statement
	for _, s := range m.stmts {
		if s != nil {
			list = append(list, *s)
		}
	}
	return list
}

// touches returns what a statement changes, as in call.touches.
func touches(args []any, sh shape) (rows []string) {
	if sh.row != nil {
		key, _ := rowKey(args, sh.row)
		rows = append(rows, key)
	}
	if sh.static {
		rows = append(rows, staticRow)
	}
	return rows
}

// overwrites reports whether nothing is left of an earlier statement of the same text on
// the same row.
func overwrites(s Statement, sh shape) bool {
	return !sh.alone && !slices.Contains(s.args, any(gocql.UnsetValue)) && sh.Overwrites()
}
