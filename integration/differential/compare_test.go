package differential

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
)

// refused: cqlfake says clearly that it does not do that.
func (a *answer) refused() bool { return a.code != 0 && strings.Contains(a.message, "cqlfake") }

// failedToAnswer: the server had no time for it, which proves nothing.
func (a *answer) failedToAnswer() bool {
	switch a.code {
	case 0x1000, 0x1001, 0x1002, 0x1003, 0x1100, 0x1200, codeUnprepared:
		return true
	}
	return false
}

// broken: the server failed at what it was asked, and would fail again: on bytes that
// it took and cannot read, or for want of something of its own.
func (a *answer) broken() bool {
	return a.code == 0x1300 || a.code == 0x1500 || a.code == 0 && a.kind == 0 && strings.Contains(a.message, "InaccessibleObjectException")
}

// show writes an answer for people.
func (a *answer) show() string {
	switch a.kind {
	case 0:
		return strings.TrimSpace(fmt.Sprintf("error %#04x: %s %v", a.code, oneLine(a.message), a.detail))
	case kindVoid:
		return "void"
	case kindKeyspace, kindChange:
		return fmt.Sprintf("kind %d %v", a.kind, a.detail)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d rows", len(a.rows))
	if a.state != nil {
		b.WriteString(" and more")
	}
	if a.bare {
		fmt.Fprintf(&b, ", %d columns without metadata", a.count)
	}
	for _, c := range a.columns {
		fmt.Fprintf(&b, " | %s %s", c.name, c.typ)
	}
	for _, row := range a.rows {
		b.WriteString("\n      ")
		for i, v := range row {
			if i > 0 {
				b.WriteString(" | ")
			}
			typ := "blob"
			if i < len(a.columns) {
				typ = a.columns[i].typ
			}
			b.WriteString(showValue(typ, v))
		}
	}
	return b.String()
}

func oneLine(s string) string {
	s = strings.ReplaceAll(s, "\n", " ")
	if len(s) > 300 {
		s = s[:300] + "…"
	}
	return s
}

func showValue(typ string, v []byte) string {
	switch {
	case v == nil:
		return "null"
	case typ == "text" || typ == "ascii":
		return fmt.Sprintf("%q", v)
	case typ == "boolean" && len(v) == 1:
		return fmt.Sprint(v[0] != 0)
	case slices.Contains([]string{"int", "bigint", "smallint", "tinyint", "timestamp"}, typ) && len(v) > 0:
		n := int64(int8(v[0]))
		for _, b := range v[1:] {
			n = n<<8 | int64(b)
		}
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("0x%x", v)
}

// window is when something may have happened, in microseconds.
type window struct{ from, to int64 }

func (w window) has(v []byte) bool {
	if len(v) != 8 {
		return false
	}
	n := int64(binary.BigEndian.Uint64(v))
	return n >= w.from && n <= w.to
}

// difference compares what the fake and the real server say. Timestamps that both
// servers choose themselves are equal if both are of the time of the run.
func difference(s *statement, fake, real *answer, run window) string {
	if d := preparedDifference(fake.prepared, real.prepared); d != "" {
		return d
	}
	switch {
	case fake.kind != real.kind:
		return "the kinds of the results"
	case fake.code != real.code:
		return "the codes of the errors"
	case fake.kind == 0:
		if !slices.Equal(fake.detail, real.detail) {
			return "the fields of the errors"
		}
		return ""
	case !slices.Equal(fake.detail, real.detail):
		return "the fields of the results"
	case fake.bare != real.bare || fake.count != real.count:
		return "the metadata"
	case !slices.Equal(fake.columns, real.columns):
		return "the columns"
	case len(fake.rows) != len(real.rows):
		return "the number of rows"
	case (fake.state == nil) != (real.state == nil):
		return "whether there are more pages"
	}
	for i := range fake.rows {
		for j := range fake.rows[i] {
			f, r := fake.rows[i][j], real.rows[i][j]
			if bytes.Equal(f, r) && (f == nil) == (r == nil) {
				continue
			}
			if s.volatile[j] && len(f) == len(r) {
				continue
			}
			if s.chosenTime(j) && run.has(f) && run.has(r) {
				continue
			}
			if typ := real.columnType(j); isNaN(typ, f) && isNaN(typ, r) { // The processor chooses the sign of a computed NaN.
				continue
			}
			return fmt.Sprintf("column %d of row %d", j, i)
		}
	}
	return ""
}

// columnType returns the type of a result's column, or "" if the server has not described it.
func (a *answer) columnType(index int) string {
	columns := a.columns
	if a.bare && a.prepared != nil {
		columns = a.prepared.columns
	}
	if index >= len(columns) {
		return ""
	}
	return columns[index].typ
}

func isNaN(typ string, value []byte) bool {
	switch {
	case typ == "float" && len(value) == 4:
		return math.IsNaN(float64(math.Float32frombits(binary.BigEndian.Uint32(value))))
	case typ == "double" && len(value) == 8:
		return math.IsNaN(math.Float64frombits(binary.BigEndian.Uint64(value)))
	}
	return false
}

// crashedOnInvalid reports whether the server failed with an internal error on a statement that cqlfake refuses as invalid.
// The comparison accepts that in two cases: the generator made the statement invalid on purpose, or Cassandra 4.1 threw a
// ClassCastException. It does so when an invalid statement compares a map column with the literal {}.
func crashedOnInvalid(version string, s *statement, fake, real *answer) bool {
	if fake.kind != 0 || fake.code != 0x2200 || real.kind != 0 || real.code != 0 {
		return false
	}
	if s.kind == "error" {
		return true
	}
	return strings.HasPrefix(version, "4.1.") && strings.HasPrefix(real.message, "java.lang.ClassCastException")
}

// leftToChance: of several conditions on one column, the server evaluates them in any
// order until one does not hold, so whether one that is an error shows is chance.
func leftToChance(s *statement, fake, real *answer) bool {
	atFault := func(a *answer) bool {
		return a.code == 0 && a.kind == 0 || a.code == 0x2200 && (strings.HasPrefix(a.message, "Invalid comparison with") || strings.HasPrefix(a.message, "Invalid 'unset' value in condition") ||
			strings.HasPrefix(a.message, "Invalid negative list index") || strings.HasPrefix(a.message, "Invalid null value for"))
	}
	refusal := func(a *answer) bool { return a.kind == kindRows && len(a.rows) > 0 && string(a.rows[0][0]) == "\x00" }
	either := atFault(fake) && (refusal(real) || atFault(real)) || refusal(fake) && atFault(real)
	return either && (fake.kind != real.kind || fake.code != real.code) && s.repeatsCondition()
}

// chanceOrder: the version evaluates all conditions of a row in an order of its own,
// which is not known. 4.1 does.
var chanceOrder bool

func (s *statement) repeatsCondition() bool {
	seen := map[string]bool{}
	conditions := 0
	for _, sub := range append([]*statement{s}, s.subs...) {
		for _, c := range sub.conds {
			if conditions++; conditions > 1 && chanceOrder {
				return true
			}
			name := strings.FieldsFunc(c.f, func(r rune) bool { return r == '[' || r == ' ' })[0]
			if seen[name] {
				return true
			}
			seen[name] = true
		}
	}
	return false
}

// chosenTime: the column shows a timestamp.
func (s *statement) chosenTime(j int) bool {
	return j < len(s.selectors) && strings.HasPrefix(strings.ToLower(s.selectors[j]), "writetime(")
}

func preparedDifference(fake, real *prepared) string {
	switch {
	case (fake == nil) != (real == nil):
		return "whether it can be prepared"
	case fake == nil:
		return ""
	case !slices.Equal(fake.variables, real.variables):
		return fmt.Sprintf("the bind variables: %v and %v", fake.variables, real.variables)
	case !slices.Equal(fake.keys, real.keys):
		return fmt.Sprintf("where the partition key is bound: %v and %v", fake.keys, real.keys)
	case !slices.Equal(fake.columns, real.columns):
		return fmt.Sprintf("the columns of the prepared statement: %v and %v", fake.columns, real.columns)
	}
	return ""
}
