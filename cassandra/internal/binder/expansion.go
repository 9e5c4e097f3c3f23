package binder

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// Expansion is what the server makes of a statement. It can be far larger than the request: the server repeats the values for each
// row that IN selects, and encodes literals and JSON. Both sizes are upper estimates, and stop at 1 GiB.
type Expansion struct {
	// PartitionBytes is the size of the largest mutation, which max_mutation_size limits. Each partition has its own.
	PartitionBytes int
	// Load measures the server's memory and time for all partitions: their bytes, with a weight for each row and cell.
	Load int
}

const maxExpansion = 1 << 30

// The weights of a row and a cell in Expansion.Load.
const (
	rowLoad  = 512
	cellLoad = 64
)

// These are the bytes that a serialized mutation adds to the values and their lengths. The times of one statement are all equal, so
// each takes one byte.
const (
	rowBytes     = 4 // flags, the header of the clustering key, and a deletion time
	boundBytes   = 8 // the same for each end of a range deletion
	cellBytes    = 4 // flags, timestamp, TTL and expiry
	elementBytes = 2 // what the cell of a collection's element needs beyond the length prefix of its encoding
	fieldBytes   = 4 // the same for a field of a user-defined type
)

// shape is the part of an Expansion that follows from the text and the table.
type shape struct {
	keys         []keyTerm
	cells        []cellTerm
	deletesRange bool // It is also set for a prefix of the clustering key.
}

// keyTerm gives the values of one primary key column, or of a tuple of clustering columns.
type keyTerm struct {
	value       cqlcheck.Term
	typ         cqlvalue.Type // of one value
	isList      bool          // value follows IN
	isPartition bool
	constant    *keyValues // replaces value and typ; see measureConstants
}

// cellTerm is a value of a column outside the primary key, or a map key.
type cellTerm struct {
	value       cqlcheck.Term
	types       []cqlvalue.Type // It has one of these.
	isStatic    bool
	isMultiCell bool
	constant    *cellSize // replaces value and types; see measureConstants
}

type cellSize struct{ bytes, cells int }

// measureConstants replaces the terms without markers by their sizes. No call evaluates them again, and the cache need not keep them.
func (s *Statement) measureConstants() {
	unbound := Bound{Statement: s}
	for i, key := range s.shape.keys {
		if key.value.IsConstant() {
			s.shape.keys[i] = keyTerm{isPartition: key.isPartition, constant: new(unbound.measureKey(key))}
		}
	}
	for i, cell := range s.shape.cells {
		if cell.value.IsConstant() {
			bytes, cells := unbound.measureCell(cell)
			s.shape.cells[i] = cellTerm{isStatic: cell.isStatic, constant: &cellSize{bytes, cells}}
		}
	}
}

func (s *Statement) shapeOf(assignments []cqlcheck.Assignment) (z shape) {
	for _, a := range assignments {
		isPartition := slices.Contains(s.Target.Partition, a.Column)
		switch {
		case isPartition || slices.Contains(s.Target.Clustering, a.Column):
			z.keys = append(z.keys, keyTerm{value: a.Value, typ: s.Target.typeOf(a.Column), isPartition: isPartition})
		case s.Target.Types[a.Column] != nil:
			z.cells = append(z.cells, s.cellTerms(a)...)
		}
	}
	for _, r := range s.Where {
		if r.Packed && r.Column != r.Columns[0] { // The first relation of a tuple stands for all.
			continue
		}
		key := keyTerm{value: r.Value, typ: s.Target.typeOf(r.Column), isList: r.Operator == "in", isPartition: slices.Contains(s.Target.Partition, r.Column)}
		if r.Packed {
			key.typ = cqlvalue.Type{ID: gocql.TypeTuple}
			for _, column := range r.Columns {
				key.typ.Parts = append(key.typ.Parts, s.Target.typeOf(column))
			}
		}
		z.keys = append(z.keys, key)
	}
	isUnrestricted := func(column string) bool { return !slices.Contains(s.Columns(), column) }
	z.deletesRange = s.DeletesRange() || s.DeletesRows() && slices.ContainsFunc(s.Target.Clustering, isUnrestricted)
	return z
}

func (t *Table) typeOf(column string) cqlvalue.Type { return cqlvalue.TypeOf(t.Types[column]) }

func (s *Statement) cellTerms(a cqlcheck.Assignment) []cellTerm {
	column, t := s.Target.Columns[a.Column], s.Target.typeOf(a.Column)
	cell := cellTerm{value: a.Value, types: []cqlvalue.Type{t}, isStatic: column.Kind == "static"}
	switch {
	case len(t.Parts) == 0:
	case a.Key != nil:
		key := cellTerm{value: *a.Key, types: t.Parts[:1], isStatic: cell.isStatic}
		cell.types = t.Parts[len(t.Parts)-1:]
		return []cellTerm{key, cell}
	case a.Element:
		cell.types = t.Parts
	case a.Subtracts:
		cell.types = []cqlvalue.Type{{ID: gocql.TypeSet, Parts: t.Parts[:1]}}
		cell.isMultiCell = true
	default:
		cell.isMultiCell = !strings.HasPrefix(column.Type, "frozen<")
	}
	return []cellTerm{cell}
}

// documentShape returns the shape of an INSERT JSON, which deletes the columns that its document omits.
func (b Bound) documentShape() shape {
	fields, _ := decodeJSON[map[string]any](b.evaluate(*b.Document, textType)) // The coordinator refuses an invalid document.
	values := map[string]any{}
	for name, value := range fields {
		values[identifier(name)] = value
	}
	var assignments []cqlcheck.Assignment
	for column := range b.Target.Columns {
		assignments = append(assignments, cqlcheck.Assignment{Column: column, Value: jsonTerm(values[column])})
	}
	return b.shapeOf(assignments)
}

// ExpandedBytes returns the PartitionBytes of a fence's statements together. It is too slow for every write.
func ExpandedBytes(write []Bound) (bytes int) {
	for _, b := range write {
		parsed, err := cqlcheck.Parse(b.Text) // b has only an outline.
		if err == nil && b.Markers == len(b.Values) {
			b.Statement = &Statement{Statement: parsed, Target: b.Target}
			bytes += min(b.expand(b.shapeOf(b.Assignments)).PartitionBytes, maxExpansion-bytes)
		}
	}
	return bytes
}

// expand computes in floating point, because the product of a few lists overflows an integer.
func (b Bound) expand(z shape) Expansion {
	if b.JSON {
		z = b.documentShape()
	}
	partitions, rows, combinations := 1.0, 1.0, 1.0
	var partitionKey, clusteringKey float64
	for _, key := range z.keys {
		values := b.measureKey(key)
		combinations *= values.listed
		if key.isPartition {
			partitions *= values.distinct
			partitionKey += values.meanBytes
		} else {
			rows *= values.distinct
			clusteringKey += values.meanBytes
		}
	}
	bytes := partitionKey + rows*(rowBytes+clusteringKey)
	if z.deletesRange {
		bytes = partitionKey + rows*2*(boundBytes+clusteringKey)
	}
	var cells float64
	for _, cell := range z.cells {
		copies := rows
		if cell.isStatic {
			copies = 1
		}
		size, count := b.measureCell(cell)
		bytes += copies * float64(size)
		cells += copies * float64(count)
	}
	load := partitions*(bytes+cells*cellLoad) + combinations*rowLoad
	return Expansion{PartitionBytes: int(min(bytes, maxExpansion)), Load: int(min(load, maxExpansion))}
}

// keyValues describes the values of a keyTerm. The server writes a repeated value once. An empty list counts as one value.
type keyValues struct{ listed, distinct, meanBytes float64 }

func (b Bound) measureKey(key keyTerm) keyValues {
	if key.constant != nil {
		return *key.constant
	}
	if !key.isList {
		size, _ := b.measureValue(key.value, key.typ)
		return keyValues{listed: 1, distinct: 1, meanBytes: float64(withLength(size))}
	}
	sizes := map[string]int{}
	bound, _ := anyList.Split(b.valueOf(key.value))
	for _, element := range bound {
		sizes[string(element)] = len(element)
	}
	for _, element := range key.value.Elements {
		sizes[b.identityOf(element)], _ = b.measureValue(element, key.typ)
	}
	total := 0.0
	for _, size := range sizes {
		total += float64(withLength(size))
	}
	distinct := float64(max(1, len(sizes)))
	return keyValues{listed: float64(max(1, len(bound)+len(key.value.Elements))), distinct: distinct, meanBytes: total / distinct}
}

// valueOf returns the value of a marker, or nil for any other term.
func (b Bound) valueOf(term cqlcheck.Term) []byte {
	if term.Marker < 0 {
		return nil
	}
	return b.Values[term.Marker].Bytes
}

// identityOf returns a text that differs for terms with different values.
func (b Bound) identityOf(term cqlcheck.Term) string {
	identity := fmt.Sprintf("%q %x", term.Text, b.valueOf(term))
	for _, marker := range term.NestedMarkers() {
		identity += fmt.Sprintf(" %x", b.Values[marker].Bytes)
	}
	return identity
}

func (b Bound) measureCell(cell cellTerm) (bytes, cells int) {
	if cell.constant != nil {
		return cell.constant.bytes, cell.constant.cells
	}
	cells = 1
	for _, t := range cell.types {
		size, encoded := b.measureValue(cell.value, t)
		if cell.isMultiCell {
			parts, _ := t.Split(encoded)
			cells += len(parts)
			if t.IsCollection() {
				size += len(parts) * elementBytes
			} else {
				size += len(parts) * fieldBytes
			}
		}
		bytes = max(bytes, cellBytes+withLength(size))
	}
	return bytes, cells
}

// measureValue returns the size of a term's encoding, and the result of evaluate.
func (b Bound) measureValue(term cqlcheck.Term, t cqlvalue.Type) (size int, encoded []byte) {
	encoded = b.evaluate(term, t)
	if term.Marker >= 0 {
		return len(encoded), encoded
	}
	isComputed := term.Form == cqlcheck.Operation || term.Form == cqlcheck.Call && !strings.HasSuffix(term.Name, "json")
	if isComputed && len(t.Parts) == 0 || t.IsVector() && !strings.Contains(t.Custom, "FloatType") { // evaluate only guesses these.
		return max(len(encoded), b.operandBytes(term)), encoded
	}
	return len(encoded), encoded
}

// operandBytes adds up the values and literals in a term.
func (b Bound) operandBytes(term cqlcheck.Term) (size int) {
	if len(term.Elements) == 0 {
		return max(len(b.valueOf(term)), len(term.Text), literalSize)
	}
	for _, element := range term.Elements {
		size += b.operandBytes(element)
	}
	return size
}

// withLength adds the variable-length integer that precedes a value.
func withLength(size int) int {
	if size < 1<<7 {
		return size + 1
	}
	return size + 4
}
