package binder

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// Bound is a statement with its encoded values.
type Bound struct {
	*Statement
	Values []journalentry.Value
	// Expansion is set with Config.Replayed.
	Expansion Expansion

	committed  bool // it comes from a journal entry
	fromString bool // see parsesString
}

// Args returns the values for the driver.
func (b Bound) Args() []any {
	args := make([]any, len(b.Values), len(b.Values)+1) // a journal adds the timestamp
	for i, v := range b.Values {
		if v.Unset {
			args[i] = cqlclient.Unset
		} else {
			args[i] = cqlclient.Raw(v.Bytes)
		}
	}
	return args
}

// Bytes returns the total size of the values.
func (b Bound) Bytes() (n int) {
	for _, v := range b.Values {
		n += len(v.Bytes)
	}
	return n
}

func (s *Statement) bind(ctx context.Context, args []any) (Bound, error) {
	if err := s.checkCount(len(args)); err != nil {
		return Bound{}, err
	}
	b := Bound{Statement: s, Values: make([]journalentry.Value, len(args))}
	for i, arg := range args {
		if cqlvalue.IsUnset(arg) {
			b.Values[i].Unset = true
			continue
		}
		encoded, err := cqlvalue.Encode(s.markers[i].TypeInfo, arg)
		if err != nil {
			return Bound{}, fmt.Errorf("value of %s: %w", s.markers[i].Name, err)
		}
		b.Values[i].Bytes = encoded
		b.fromString = b.fromString || s.parsesString(i, arg)
	}
	if err := b.check(ctx); err != nil {
		return b, err
	}
	if err := b.checkRowKey(ctx); err != nil {
		return b, err
	}
	if s.schema.cache.cfg.Replayed {
		b.Expansion = b.expand(b.shape)
	}
	return b, b.checkNullElements()
}

// blobCompatible are the types of variable length that gocql parses from a string. A dropped column of such a type can be added
// again as a blob, which takes the old encoding without an error.
var blobCompatible = []gocql.Type{
	gocql.TypeTinyInt, gocql.TypeSmallInt, gocql.TypeVarint, gocql.TypeInet, gocql.TypeDate, gocql.TypeDuration,
}

// parsesString reports whether an argument would have another encoding if its column became a blob.
func (s *Statement) parsesString(marker int, arg any) bool {
	if !slices.Contains(blobCompatible, s.Types[marker].ID) {
		return false
	}
	kind := s.Target.Columns[s.markers[marker].Name].Kind
	droppable := kind == "regular" || kind == "static"
	return droppable && reflect.Indirect(reflect.ValueOf(cqlvalue.Unwrap(arg))).Kind() == reflect.String
}

// checkCount blames the data for a wrong number of values only if the program has passed the right number before.
func (s *Statement) checkCount(values int) error {
	if values == len(s.markers) {
		s.used.Store(true)
		return nil
	}
	err := fmt.Errorf("it has %s and got %s; give one value for each marker", Plural(len(s.markers), "marker"), Plural(values, "value"))
	if s.used.Load() {
		return cqlvalue.DataError(err)
	}
	return cqlvalue.ProgramError(err)
}

// Plural formats a count for an error.
func Plural(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// check applies the rules that the server would apply only after the write is committed.
func (b Bound) check(ctx context.Context) error {
	if err := b.checkClustering(); err != nil {
		return err
	}
	if b.JSON && b.Document.Marker >= 0 {
		return b.checkDocument(ctx)
	}
	for _, cell := range b.checked {
		if err := b.checkCell(ctx, cell); err != nil {
			return err
		}
	}
	return nil
}

func (b Bound) checkClustering() error {
	if b.DeletesRange() {
		for i, v := range b.Values {
			if v.Bytes == nil && !v.Unset || len(v.Bytes) > math.MaxUint16 {
				return cqlvalue.DataError(fmt.Errorf("value of %s: a range deletion needs non-null values of at most 65535 bytes", b.markers[i].Name))
			}
		}
	}
	if b.schema.cache.cfg.Replayed {
		return nil // see checkRowKey
	}
	size := b.clusteringLiteralBytes
	for _, i := range b.clusteringMarkers {
		size += len(b.Values[i].Bytes)
	}
	return CheckClusteringSize(size)
}

// CheckClusteringSize enforces the storage format's key limit, which the server does not check in a conditional batch.
func CheckClusteringSize(size int) error {
	if size <= math.MaxUint16 {
		return nil
	}
	return cqlvalue.DataError(ownership.Invalid("clustering key", fmt.Sprintf("%d bytes long", size), "must have at most 65535", "shorten or hash it"))
}

func (b Bound) checkDocument(ctx context.Context) error {
	cells, err := b.jsonCells(ctx, b.Values[b.Document.Marker].Bytes, cqlvalue.DataError)
	if err != nil {
		return err
	}
	for _, cell := range cells {
		if err := b.checkReplay(cell); err != nil {
			return err
		}
		if !b.needsCheck(cell) {
			continue
		}
		if err := b.checkCell(ctx, cell); err != nil {
			return err
		}
	}
	return nil
}

// needsCheck reports whether checkCell can refuse a cell. In a lightweight transaction, the coordinator checks the
// indexed values itself, except vectors.
func (s *Statement) needsCheck(cell cqlcheck.Assignment) bool {
	column := cell.Column
	if s.Target.isSortedAndFrozen(column) || s.mayUseNow(cell) {
		return true
	}
	indexed := len(s.Target.indexes[column]) > 0
	if s.schema.cache.cfg.Replayed {
		return indexed || s.Target.isList(column)
	}
	return indexed && s.Target.isVector(column)
}

func (b Bound) checkCell(ctx context.Context, cell cqlcheck.Assignment) error {
	if b.Target.isList(cell.Column) {
		return b.checkEmptyList(cell)
	}
	if err := b.checkNow(cell); err != nil {
		return err
	}
	if b.Target.isSortedAndFrozen(cell.Column) && b.hasNullElement(cell) {
		return cqlvalue.DataError(ownership.Invalid("value of "+cell.Column, "a collection with a null element",
			"must have none, because the column is indexed or a clustering key", "remove the element"))
	}
	return b.checkIndexes(ctx, cell)
}

// hasNullElement finds a value that the coordinator accepts in a frozen collection, but that replicas cannot compare. They fail
// after the commit, which blocks a journal, and every later lightweight transaction on a fenced partition.
func (b Bound) hasNullElement(cell cqlcheck.Assignment) bool {
	t := cqlvalue.TypeOf(b.Target.Types[cell.Column])
	if cell.Value.Marker >= 0 && cell.Value.Marker < len(b.Types) {
		t = b.Types[cell.Value.Marker] // a list for IN
	}
	return t.HasNullElement(b.evaluate(cell.Value, t))
}

// MayBeOutdated reports whether a schema change could affect b without being noticed. See [Statement.Alterable].
func (b Bound) MayBeOutdated() bool {
	return b.Alterable || b.fromString
}
