package binder

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// checkReplay refuses a journal's write whose form is not idempotent for the column's type.
func (s *Statement) checkReplay(cell cqlcheck.Assignment) error {
	if s.schema.cache.cfg.Replayed && s.Target.isList(cell.Column) && (cell.Element || cell.Relative) {
		return s.listError(cell.Column)
	}
	return nil
}

// mayUseNow reports whether the server parses a timestamp in a journal's cell. The driver encodes a bound one.
func (s *Statement) mayUseNow(cell cqlcheck.Assignment) bool {
	parsed := cell.Value.Marker < 0 || cell.Key != nil
	return s.schema.cache.cfg.Replayed && parsed && cqlvalue.TypeOf(s.Target.Types[cell.Column]).Has(gocql.TypeTimestamp)
}

// checkNow refuses the timestamp 'now', at any depth. It permits one in a committed entry, which must be replayed.
func (b Bound) checkNow(cell cqlcheck.Assignment) error {
	if b.committed || !b.mayUseNow(cell) {
		return nil
	}
	t := cqlvalue.TypeOf(b.Target.Types[cell.Column])
	found := false
	if t.ID == gocql.TypeMap && (cell.Key != nil || cell.Subtracts) {
		found = slices.ContainsFunc(b.entries(cell, t), func(e entry) bool { return hasNow(t.Part(0), e.key) || hasNow(t.Part(1), e.value) })
	} else {
		found = hasNow(t, b.evaluate(cell.Value, t))
	}
	if !found {
		return nil
	}
	return cqlvalue.DataError(cqlcheck.Invalid(b.Text, "must not use 'now' for "+cell.Column+", which is another value on replay", "bind the time"))
}

// hasNow reports whether a result of evaluate is or contains the timestamp 'now'.
func hasNow(t cqlvalue.Type, value []byte) bool {
	parts, _ := t.Split(value)
	for i, part := range parts {
		if hasNow(t.Part(i), part) {
			return true
		}
	}
	return t.ID == gocql.TypeTimestamp && string(value) == nowLiteral
}

// checkEmptyList allows a non-frozen list only to be cleared, which writes nothing but a tombstone. The coordinator gives each
// element a new id, so a replay would store it twice.
func (b Bound) checkEmptyList(cell cqlcheck.Assignment) error {
	t := cqlvalue.TypeOf(b.Target.Types[cell.Column])
	elements, _ := t.Split(b.evaluate(cell.Value, t))
	if len(elements) > 0 {
		return b.listError(cell.Column)
	}
	return nil
}

// listError blames the program even if the elements come from a record, because the record is valid for the table.
func (s *Statement) listError(column string) error {
	return cqlvalue.ProgramError(cqlcheck.Invalid(s.Text,
		"must not write elements of the non-frozen list "+column+", because that is not idempotent", "use a frozen list, a set or a map, or use Fence"))
}

// A stored text ends with a comment that holds a format version and the markers' types as JSON. Readers that do not know the
// comment ignore it.
const (
	typesPrefix = " /* types/1 "
	typesSuffix = " */"
)

func storedText(text string, types []cqlvalue.Type) string {
	if len(types) == 0 {
		return text
	}
	encoded, _ := json.Marshal(types) // numbers and strings always encode
	// A field name must not open or close a comment.
	return text + typesPrefix + strings.ReplaceAll(string(encoded), "*", `\u002a`) + typesSuffix
}

// StatementOf returns a stored text without its types.
func StatementOf(stored string) string {
	at := strings.LastIndex(stored, typesPrefix)
	if at < 0 || !strings.HasSuffix(stored, typesSuffix) {
		return stored
	}
	return stored[:at]
}

// Restore binds a committed mutation to this schema. If its table was recreated with other types, it converts the values. The
// mutation is untrusted, so its text passes the same checks as that of a new write. The error matches ownership.ErrInvalid if
// the mutation cannot be applied under this schema.
func (s Snapshot) Restore(ctx context.Context, m journalentry.Mutation) (Bound, error) {
	text := StatementOf(m.Text)
	statement, err := s.schema.statementOf(ctx, text)
	if err != nil {
		return Bound{}, err
	}
	b := Bound{Statement: statement, Values: m.Values, committed: true}
	if len(b.Values) != len(b.Types) {
		return Bound{}, &cqlclient.InvalidError{Err: journalentry.ErrCorrupt}
	}
	if m.Text != text && m.Text != statement.Stored {
		types := strings.TrimSuffix(strings.TrimPrefix(m.Text[len(text):], typesPrefix), typesSuffix)
		if err := b.convertFrom(types); err != nil {
			return Bound{}, &cqlclient.InvalidError{Err: err}
		}
	}
	b.Expansion = b.expand(b.shape)
	return b, b.check(ctx)
}

func (b *Bound) convertFrom(storedTypes string) error {
	var types []cqlvalue.Type
	if json.Unmarshal([]byte(storedTypes), &types) != nil || len(types) != len(b.Types) {
		return journalentry.ErrCorrupt
	}
	b.Values = slices.Clone(b.Values)
	for i, v := range b.Values {
		converted, err := cqlvalue.Convert(types[i], b.Types[i], v.Bytes)
		if err != nil {
			return fmt.Errorf("value of %s: %w", b.markers[i].Name, err)
		}
		b.Values[i].Bytes = converted
	}
	return nil
}
