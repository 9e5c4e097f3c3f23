package cassandra

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// preparedStatement holds what all statements with one text have in common.
type preparedStatement struct {
	*cqlcheck.Statement
	args        []cqlclient.Column
	key, row    []int // marker positions of the partition and clustering key; nil if the values do not identify one
	static      bool  // the statement may change static columns
	unbatchable bool  // the statement has a condition, or its values do not identify the rows it changes

	// For the size of the clustering key.
	clusteringMarkers      []int
	clusteringLiteralBytes int
}

// maxPrepared bounds the statement cache, because texts with literals are all different.
const maxPrepared = 1000

// analyze works out which rows a statement changes. When in doubt it keeps the statement out of shared batches.
func (f *Fence) analyze(parsed *cqlcheck.Statement, args []cqlclient.Column) preparedStatement {
	s := preparedStatement{Statement: parsed, args: args}
	if parsed.Markers == len(args) {
		s.key, s.row = s.KeyMarkers(f.table.Partition), s.KeyMarkers(f.table.Clustering)
		s.clusteringMarkers, s.clusteringLiteralBytes = s.ValueSize(f.table.Clustering)
	}
	if slices.ContainsFunc(s.row, func(i int) bool { return !cqlclient.ComparesByBytes(args[i].TypeInfo) }) {
		s.row = nil
	}
	s.static, s.unbatchable = s.row == nil, s.key == nil || s.Conditional
	for _, name := range s.Columns() {
		c, known := f.columns[name]
		s.static = s.static || c.Kind == "static" || !known // a column added after NewFence may be static
		s.unbatchable = s.unbatchable || s.row == nil && slices.Contains(f.table.Clustering, name)
	}
	return s
}

// prepare parses a statement and has the server validate it. The result is cached by text.
func (w *Writer) prepare(ctx context.Context, s Statement) (preparedStatement, error) {
	f := w.f
	if s.err != nil {
		return preparedStatement{}, &statementError{s.err}
	}
	f.mu.Lock()
	known, ok := f.prepared[s.text]
	f.mu.Unlock()
	if ok {
		return known, nil
	}
	parsed, err := f.table.Check(s.text)
	if err != nil {
		return preparedStatement{}, invalidText(err)
	}
	parsed.Text, parsed.Keyspace = parsed.Qualified(cqlclient.Quote(f.cfg.Keyspace)), f.cfg.Keyspace
	args, err := w.prepareWithRetry(ctx, parsed)
	if err != nil {
		return preparedStatement{}, err
	}
	for _, c := range args {
		if err := cmp.Or(f.table.CheckName(c.Keyspace, c.Table), cqlclient.CheckBindable(c)); err != nil {
			return preparedStatement{}, invalidText(err)
		}
	}
	analyzed := f.analyze(parsed, args)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.prepared == nil || len(f.prepared) >= maxPrepared {
		f.prepared = map[string]preparedStatement{}
	}
	f.prepared[s.text] = analyzed
	return analyzed, nil
}

// prepareWithRetry returns the statement's markers. It retries while ctx and the tenure last.
func (w *Writer) prepareWithRetry(ctx context.Context, s *cqlcheck.Statement) ([]cqlclient.Column, error) {
	var retries retrier
	for misspelled := false; ; {
		try, cancel := context.WithTimeout(ctx, w.f.cfg.RequestTimeout)
		args, err := w.f.client.Prepare(try, w.route, s.Text)
		cancel()
		if err == nil {
			return args, nil
		}
		if cqlclient.CauseOf(err) == cqlclient.CauseUnknownName {
			if misspelled {
				return nil, invalidText(err)
			}
			if misspelled = w.f.mayBeMisspelled(ctx, s, err); misspelled {
				continue
			}
		}
		if err := w.awaitRetry(ctx, &retries, w.f.explain(ctx, err)); err != nil {
			return nil, err
		}
	}
}

// mayBeMisspelled reports whether the statement can be blamed for an unknown name. It cannot while nodes disagree on
// the schema, nor for a column that the table had when the fence was created.
func (f *Fence) mayBeMisspelled(ctx context.Context, s *cqlcheck.Statement, err error) bool {
	isNew := func(name string) bool { return f.columns[name] == sysschema.Column{} }
	if strings.HasPrefix(err.Error(), "Undefined column") && !slices.ContainsFunc(s.Columns(), isNew) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
	defer cancel()
	return f.client.AwaitSchema(ctx) == nil
}

// clearPrepared empties the cache after a possible schema change.
func (f *Fence) clearPrepared() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.prepared = nil
}
