package binder

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// Statement holds what all statements with one text have in common under one schema version.
type Statement struct {
	// Statement is only an outline once newStatement has returned. The fields below have the terms that a call evaluates.
	*cqlcheck.Statement
	Target *Table
	Types  []cqlvalue.Type // of the markers

	Key, Row    []int // marker positions of the partition and clustering key; nil if the values do not identify one
	Static      bool  // the statement may change static columns
	Unbatchable bool  // the statement has a condition, or its values do not identify the rows it changes
	// Alterable means that a schema change can affect the statement although its table stays the same, and that the coordinator
	// would not refuse the result: ALTER TYPE adds a field, or CREATE INDEX restricts a vector.
	Alterable bool

	// These are set with Config.Replayed.
	Timestamped     string // the text with a marker for the write timestamp
	TimestampMarker int    // the position of that marker
	Stored          string // the text for a journal entry; see Restore

	schema     *schema
	callerText string
	markers    []cqlclient.Column
	checked    []cqlcheck.Assignment // the values that checkCell must see
	assigned   []int                 // the markers that checkNullElements must see
	used       atomic.Bool           // a call has had the right number of values

	sizing                       // set with Config.Replayed
	shape  shape                 // set with Config.Replayed
	rowKey []cqlcheck.Assignment // set with Config.Replayed; see checkRowKey

	// For the size of the clustering key.
	clusteringMarkers      []int
	clusteringLiteralBytes int
}

func (s *schema) newStatement(ctx context.Context, src source) (*Statement, error) {
	table, err := s.table(ctx, src.table)
	if err != nil {
		return nil, err
	}
	st := &Statement{Statement: src.parsed, Target: table, schema: s, callerText: src.text}
	if err := st.checkText(ctx); err != nil {
		return nil, err
	}
	if s.cache.cfg.Replayed {
		if err := st.addTimestamp(); err != nil {
			return nil, err
		}
		defer s.cache.cfg.Reader.PrepareAhead(ctx, s.node, st.Timestamped)() // The dry run sends it there next.
	}
	if err := st.readMarkers(ctx); err != nil {
		return nil, err
	}
	st.analyze()
	st.assigned = st.assignedMarkers()
	if s.cache.cfg.Replayed {
		if err := st.analyzeForReplay(); err != nil {
			return nil, err
		}
	}
	st.Statement = st.Outline()
	return st, nil
}

// analyzeForReplay sets the other fields that only a journal needs.
func (s *Statement) analyzeForReplay() error {
	if len(s.markers) != s.Markers {
		return cqlvalue.ProgramError(cqlcheck.Invalid(s.Text, "must have unambiguous bind markers", "use ? instead of :name"))
	}
	s.sizing = s.measure()
	s.shape = s.shapeOf(s.Assignments)
	s.measureConstants()
	s.rowKey = s.clusteringValues()
	s.Stored = storedText(s.Text, s.Types)
	return nil
}

func (s *Statement) addTimestamp() error {
	timestamped, err := s.WithTimestamp()
	if err != nil { // The text uses a reserved word as a name.
		return cqlvalue.ProgramError(err)
	}
	s.Timestamped = timestamped.Text
	s.TimestampMarker = timestamped.Timestamp.Marker
	return nil
}

// checkText applies the rules that need no bound values, and selects the values that each call must check.
func (s *Statement) checkText(ctx context.Context) error {
	if err := s.schema.cache.cfg.Check(s.Statement, s.Target); err != nil {
		return err
	}
	for _, column := range s.Columns() {
		if err := s.schema.checkColumn(ctx, s.Target, column, cqlvalue.ProgramError); err != nil {
			return err
		}
	}
	cells := s.cells()
	if s.JSON && s.Document.Marker < 0 {
		var err error
		cells, err = s.jsonCells(ctx, []byte(s.Document.Unquoted()), cqlvalue.ProgramError)
		if err != nil {
			return err
		}
	}
	for _, cell := range cells {
		if err := s.checkReplay(cell); err != nil {
			return err
		}
		if s.needsCheck(cell) {
			s.checked = append(s.checked, cell)
		}
	}
	return nil
}

// cells returns the assignments, and the values of the WHERE clause in the same form.
func (s *Statement) cells() []cqlcheck.Assignment {
	cells := slices.Clone(s.Assignments)
	for _, r := range s.Where {
		values := []cqlcheck.Term{r.Value}
		if r.Operator == "in" && r.Value.Marker < 0 {
			values = r.Value.Elements
		}
		for _, v := range values {
			if !r.Packed {
				cells = append(cells, cqlcheck.Assignment{Column: r.Column, Value: v})
			}
		}
	}
	return cells
}

// readMarkers has the server validate the text.
func (s *Statement) readMarkers(ctx context.Context) error {
	prepared, err := s.schema.prepare(ctx, s.Text)
	switch cause := cqlclient.CauseOf(err); {
	case cause == cqlclient.CauseUnknownName && !strings.HasPrefix(err.Error(), "Undefined column"): // checkText found the columns
		return &unknownNameError{Explain(err), cqlvalue.ProgramError(err)}
	case cause == cqlclient.CauseStatement && !badLiteral.MatchString(err.Error()):
		return cqlvalue.ProgramError(err)
	case err != nil:
		return Explain(err)
	}
	s.markers = prepared.Markers
	s.Types = make([]cqlvalue.Type, 0, len(s.markers))
	for _, c := range s.markers {
		if (TableName{c.Keyspace, c.Table}) != s.Target.TableName {
			return cqlvalue.ProgramError(cqlcheck.Invalid(s.Text, "must write to "+s.Target.String(), "the server resolves it to another table"))
		}
		if err := cqlclient.CheckBindable(c); err != nil {
			return cqlvalue.ProgramError(err)
		}
		s.Types = append(s.Types, cqlvalue.TypeOf(c.TypeInfo))
	}
	return nil
}

// analyze works out which rows a statement changes. When in doubt it keeps the statement out of shared batches.
func (s *Statement) analyze() {
	t := s.Target
	if s.Markers == len(s.markers) {
		s.Key = s.KeyMarkers(t.Partition)
		s.Row = s.KeyMarkers(t.Clustering)
		s.clusteringMarkers, s.clusteringLiteralBytes = s.ValueSize(t.Clustering)
	}
	if slices.ContainsFunc(s.Row, func(i int) bool { return !cqlclient.ComparesByBytes(s.markers[i].TypeInfo) }) {
		s.Row = nil
	}
	s.Static = s.Row == nil
	s.Unbatchable = s.Key == nil || s.Conditional
	s.Alterable = slices.ContainsFunc(s.Types, cqlvalue.Type.HasUserType)
	for _, name := range s.Columns() {
		s.Static = s.Static || t.Columns[name].Kind == "static"
		s.Unbatchable = s.Unbatchable || s.Row == nil && slices.Contains(t.Clustering, name)
		s.Alterable = s.Alterable || t.isVector(name)
	}
}

// encodesLike reports whether values that were bound to o mean the same for s, and change the same rows.
func (s *Statement) encodesLike(o *Statement) bool {
	return slices.EqualFunc(s.Types, o.Types, cqlvalue.Type.Equal) &&
		slices.Equal(s.Key, o.Key) && slices.Equal(s.Row, o.Row) && s.Static == o.Static
}

func (t *Table) isVector(column string) bool {
	return strings.HasPrefix(t.Columns[column].Type, "vector<")
}

// isSortedAndFrozen reports whether replicas sort by a column of a frozen type.
func (t *Table) isSortedAndFrozen(column string) bool {
	builtIn := func(index sysschema.Index) bool { return !index.SAI }
	sorted := slices.Contains(t.Clustering, column) || slices.ContainsFunc(t.indexes[column], builtIn)
	return sorted && strings.HasPrefix(t.Columns[column].Type, "frozen<")
}

// isList reports whether a column is a non-frozen list.
func (t *Table) isList(column string) bool { return strings.HasPrefix(t.Columns[column].Type, "list<") }
