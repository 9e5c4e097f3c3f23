package cqlcheck

import (
	"slices"
	"unsafe"
)

// Outline returns a copy in which the terms of the assignments and relations have no Elements. Those can take 50 times the bytes of
// their text.
func (s *Statement) Outline() *Statement {
	outline := *s
	outline.Assignments = slices.Clone(s.Assignments)
	for i, a := range s.Assignments {
		outline.Assignments[i].Value.Elements = nil
		if a.Key != nil {
			key := *a.Key
			key.Elements = nil
			outline.Assignments[i].Key = &key
		}
	}
	outline.Where = outlineOf(s.Where)
	outline.If = outlineOf(s.If)
	return &outline
}

func outlineOf(relations []Relation) []Relation {
	outline := slices.Clone(relations)
	for i := range outline {
		outline[i].Value.Elements = nil
	}
	return outline
}

// IsConstant reports whether t contains no marker.
func (t Term) IsConstant() bool { return t.Marker < 0 && len(t.nested) == 0 }

// HeapBytes estimates the memory that s refers to, without its text.
func (s *Statement) HeapBytes() int {
	bytes := sliceBytes(s.Assignments) + sliceBytes(s.Where) + sliceBytes(s.If) + sliceBytes(s.Functions)
	bytes += s.Document.HeapBytes() + s.TTL.HeapBytes() + s.Timestamp.HeapBytes()
	for _, a := range s.Assignments {
		bytes += a.HeapBytes()
	}
	for _, r := range slices.Concat(s.Where, s.If) {
		bytes += r.Value.HeapBytes()
	}
	return bytes
}

// HeapBytes estimates the memory of the terms of a, without their text.
func (a Assignment) HeapBytes() int { return a.Key.HeapBytes() + a.Value.HeapBytes() }

// HeapBytes estimates the memory of t and its elements, without their text. t may be nil.
func (t *Term) HeapBytes() int {
	if t == nil {
		return 0
	}
	spare := t.Elements[len(t.Elements):]
	bytes := int(unsafe.Sizeof(*t)) + sliceBytes(t.nested) + sliceBytes(spare)
	for i := range t.Elements {
		bytes += t.Elements[i].HeapBytes()
	}
	return bytes
}

func sliceBytes[T any](s []T) int {
	var element T
	return cap(s) * int(unsafe.Sizeof(element))
}
