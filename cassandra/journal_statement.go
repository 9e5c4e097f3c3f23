package cassandra

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
)

// journalStatement is a statement text that is safe to replay.
type journalStatement struct {
	*cqlcheck.Statement                     // with its keyspace; entries store this text
	timestamped         *cqlcheck.Statement // the text that is sent
	table               *journalTarget
	markers             []cqlclient.Column // without the timestamp
	key                 []int              // marker positions of the partition key, or nil
	boundJSON           bool               // the first value is a JSON document
}

// mutation is a journalStatement with its encoded values.
type mutation struct {
	*journalStatement
	values []journalentry.Value
}

// prepare validates a text, for a new write and for a replay alike.
func (w *JournalWriter) prepare(ctx context.Context, text string) (*journalStatement, error) {
	j := w.j
	j.mu.Lock()
	s := j.prepared[text]
	j.mu.Unlock()
	if s != nil {
		return s, nil
	}
	s, err := j.parse(text)
	if err != nil {
		return nil, err
	}
	if err := j.checkColumns(ctx, s); err != nil {
		return nil, err
	}
	err = w.retry(ctx, func() (err error) {
		attempt, cancel := context.WithTimeout(ctx, j.log.cfg.RequestTimeout)
		defer cancel()
		s.markers, err = j.log.client.Prepare(attempt, w.log.route, s.timestamped.Text)
		return j.log.explain(ctx, err)
	})
	if err != nil {
		return nil, err
	}
	if len(s.markers) != s.timestamped.Markers {
		return nil, invalidText(cqlcheck.Invalid(text, "must have unambiguous bind markers", "use ? instead of :name"))
	}
	at := s.timestamped.Timestamp.Marker
	s.markers = slices.Concat(s.markers[:at], s.markers[at+1:])
	for _, a := range s.Assignments {
		if a.Value.Marker >= 0 && !a.Element { // a :name marker hides its column
			s.markers[a.Value.Marker].Name = a.Column
		}
	}
	for _, c := range s.markers {
		if err := cqlclient.CheckBindable(c); err != nil {
			return nil, classifyRefusal(err)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.prepared == nil || len(j.prepared) >= maxPrepared {
		j.prepared = map[string]*journalStatement{}
	}
	j.prepared[text] = s
	return s, nil
}

func (j *Journal) parse(text string) (*journalStatement, error) {
	parsed, err := cqlcheck.Parse(text)
	if err == nil {
		err = parsed.CheckReplayable()
	}
	if err != nil {
		return nil, classifyRefusal(err)
	}
	table, err := j.targetOf(parsed)
	if err != nil {
		return nil, err // not ErrStatement: the configuration is more likely at fault
	}
	s := &journalStatement{table: table, key: parsed.KeyMarkers(table.schema.Load().Partition)}
	if s.Statement, err = cqlcheck.Parse(parsed.Qualified(cqlclient.Quote(table.keyspace))); err == nil {
		s.timestamped, err = s.WithTimestamp()
	}
	return s, err
}

// classifyRefusal blames a statement's text for a broken rule, unless the rule is about a value.
func classifyRefusal(err error) error {
	if _, ok := errors.AsType[cqlcheck.ValueError](err); ok {
		return &statementError{err}
	}
	return invalidText(err)
}

// checkColumns applies the rules that depend on column types.
func (j *Journal) checkColumns(ctx context.Context, s *journalStatement) error {
	if s.JSON {
		document, literal := s.JSONLiteral()
		if s.boundJSON = !literal; literal {
			return j.checkJSON(ctx, s, []byte(document))
		}
	}
	for _, a := range s.Assignments {
		var err error
		if s.Kind == cqlcheck.Delete && !a.Element { // deleting a whole column is idempotent for every type
			_, err = j.columnType(ctx, s.table, a.Column)
		} else {
			err = j.checkColumn(ctx, s, a.Column, a.Value.Text)
		}
		if err != nil {
			return err
		}
	}
	for _, r := range s.Where {
		if err := j.checkColumn(ctx, s, r.Column, r.Value.Text); err != nil {
			return err
		}
	}
	return nil
}

// checkColumn checks one value, given as CQL or JSON text.
func (j *Journal) checkColumn(ctx context.Context, s *journalStatement, column, value string) error {
	cqlType, err := j.columnType(ctx, s.table, column)
	if err != nil {
		return err
	}
	if err := s.CheckReplayableColumn(column, cqlType, value); err != nil {
		return classifyRefusal(err)
	}
	return s.table.checkIndexedSize(column, len(value)-len(`''`))
}

func (j *Journal) checkJSON(ctx context.Context, s *journalStatement, document []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(document, &fields); err != nil {
		return &statementError{fmt.Errorf("INSERT JSON needs a JSON object: %w", err)}
	}
	for name, value := range fields {
		column := strings.ToLower(name)
		if len(name) > 2 && name[0] == '"' && name[len(name)-1] == '"' {
			column = name[1 : len(name)-1]
		}
		if err := j.checkColumn(ctx, s, column, string(value)); err != nil {
			return err
		}
	}
	return nil
}

// bind encodes and copies the values of a statement, so the caller may reuse them.
func (w *JournalWriter) bind(ctx context.Context, stmt Statement) (mutation, error) {
	if stmt.err != nil {
		return mutation{}, &statementError{stmt.err}
	}
	s, err := w.prepare(ctx, stmt.text)
	if err != nil {
		return mutation{}, err
	}
	if len(stmt.args) != len(s.markers) {
		return mutation{}, &statementError{fmt.Errorf("it has %s and got %s; give one value for each marker", plural(len(s.markers), "marker"), plural(len(stmt.args), "value"))}
	}
	m := mutation{s, make([]journalentry.Value, len(s.markers))}
	for i, c := range s.markers {
		if m.values[i].Unset = cqlclient.IsUnset(stmt.args[i]); m.values[i].Unset {
			continue
		}
		b, err := cqlclient.Marshal(c.TypeInfo, stmt.args[i])
		if err != nil {
			return mutation{}, &statementError{fmt.Errorf("value of %s: %w", c.Name, err)}
		}
		if err := cmp.Or(w.j.checkSize(len(b)), s.table.checkIndexedValue(c.Name, b)); err != nil {
			return mutation{}, err
		}
		if (b == nil || len(b) > math.MaxUint16) && s.DeletesRange() {
			return mutation{}, &statementError{fmt.Errorf("value of %s: a range deletion needs non-null values of at most 65535 bytes", c.Name)}
		}
		m.values[i].Bytes = bytes.Clone(b)
	}
	if s.boundJSON {
		err = w.j.checkJSON(ctx, s, m.values[0].Bytes)
		if refused, ok := errors.AsType[*textError](err); ok { // these column names come from a value
			err = &refused.statementError
		}
	}
	return m, err
}

// size is an upper bound on the bytes that m adds to an entry, without its text.
func (m mutation) size() int {
	const lengthPrefix = 4
	n := 3 * lengthPrefix
	for _, v := range m.values {
		n += lengthPrefix + len(v.Bytes)
	}
	return n
}

// at returns the statement that applies m with a write timestamp.
func (m mutation) at(timestamp int64) cqlclient.Statement {
	args := make([]any, len(m.values), len(m.values)+1)
	for i, v := range m.values {
		if args[i] = cqlclient.Raw(v.Bytes); v.Unset {
			args[i] = cqlclient.Unset
		}
	}
	return cqlclient.Statement{CQL: m.timestamped.Text, Args: slices.Insert(args, m.timestamped.Timestamp.Marker, any(timestamp))}
}

// routingKey returns the partition key, or nil if the bound values do not identify one partition.
func (m mutation) routingKey() []byte {
	parts := make([]cqlclient.Raw, len(m.key))
	for i, marker := range m.key {
		parts[i] = m.values[marker].Bytes
	}
	return cqlclient.RoutingKey(parts)
}
