package binder

import (
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// Cassandra stores a bound frozen collection that has a null element, but cannot read it back from the commit log. A replica
// that crashes before its next flush then refuses to start.

// assignedMarkers returns the markers whose values become part of a cell.
func (s *Statement) assignedMarkers() (markers []int) {
	var collect func(term cqlcheck.Term)
	collect = func(term cqlcheck.Term) {
		if term.Marker >= 0 && term.Marker < len(s.Types) {
			markers = append(markers, term.Marker)
		}
		for _, element := range term.Elements {
			collect(element)
		}
	}
	for _, a := range s.Assignments {
		if slices.Contains(s.Target.Partition, a.Column) {
			continue
		}
		collect(a.Value)
		if a.Key != nil {
			collect(*a.Key)
		}
	}
	return markers
}

// checkNullElements applies to new writes only. A journal entry that is already committed must still be replayed.
func (b Bound) checkNullElements() error {
	for _, i := range b.assigned {
		if b.Types[i].HasNullElement(b.Values[i].Bytes) {
			return cqlvalue.DataError(ownership.Invalid("value of "+b.markers[i].Name, "a collection with a null element",
				"must have none, because a node cannot replay it after a crash", "remove the element"))
		}
	}
	return nil
}
