package binder

import (
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// The server compares batch_size_warn_threshold with the sum of PartitionUpdate.dataSize. That leaves out the partition key, and
// adds these bytes to the values. They are the sizes in Cassandra 5.0, which are the larger ones.
const (
	partitionOverhead = 13 + 21 // the partition's deletion time, and an empty static row
	rowOverhead       = 20 + 13 // the row's timestamp, TTL and deletion time
	cellOverhead      = 20      // the same for each cell, and for each element or field of a column that is not frozen
	// literalSize covers a literal whose encoding is longer than its text, such as 1 for a bigint.
	literalSize = 16
)

// ServerSize returns an upper estimate of what b adds to the server's size of a batch. It is meaningful only if Key is set.
func (b Bound) ServerSize() int {
	size := b.fixedSize
	for i, v := range b.Values {
		if !slices.Contains(b.Key, i) {
			size += len(v.Bytes)
		}
	}
	for _, i := range b.multiCell {
		size += cellOverhead * countCells(b.Types[i], b.Values[i].Bytes)
	}
	if b.multiRow > 0 {
		for _, i := range b.rowLists {
			size *= max(1, countCells(b.Types[i], b.Values[i].Bytes))
		}
		size *= b.multiRow
	}
	return size
}

func countCells(t cqlvalue.Type, value []byte) int {
	parts, _ := t.Split(value)
	return len(parts) // two for each entry of a map, whose lengths the server does not count
}

// sizing is the part of ServerSize that follows from the text.
type sizing struct {
	fixedSize int
	multiCell []int // markers with a cell for each element or field
	rowLists  []int // markers of IN ?, which repeat the statement for each element
	multiRow  int   // the number of rows in the lists of IN (…), or 0 without IN
}

func (s *Statement) measure() (z sizing) {
	z.fixedSize = partitionOverhead + rowOverhead
	for _, a := range s.Assignments {
		if slices.Contains(s.Target.Partition, a.Column) {
			continue
		}
		z.fixedSize += termSize(a.Value)
		if a.Key != nil {
			z.fixedSize += termSize(*a.Key)
		}
		if slices.Contains(s.Target.Clustering, a.Column) {
			continue
		}
		z.fixedSize += cellOverhead
		if a.Value.Marker >= 0 && a.Value.Marker < len(s.Types) && !strings.HasPrefix(s.Target.Columns[a.Column].Type, "frozen<") {
			z.multiCell = append(z.multiCell, a.Value.Marker)
		}
	}
	for _, r := range s.Where {
		z.fixedSize += termSize(r.Value)
		if r.Operator != "in" {
			continue
		}
		z.multiRow = max(1, z.multiRow) * max(1, len(r.Value.Elements))
		if r.Value.Marker >= 0 && r.Value.Marker < len(s.Types) {
			z.rowLists = append(z.rowLists, r.Value.Marker)
		}
	}
	return z
}

// termSize counts the literals in a term, and a cell for each element of a collection.
func termSize(t cqlcheck.Term) (size int) {
	if t.Marker >= 0 {
		return 0
	}
	if len(t.Elements) == 0 {
		return max(len(t.Text), literalSize)
	}
	for _, element := range t.Elements {
		size += cellOverhead + termSize(element)
	}
	return size
}
