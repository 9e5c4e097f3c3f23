// Package cqlcheck parses INSERT, UPDATE and DELETE statements and decides which of them are safe on a fenced table.
// It checks structure only. The server checks names and types.
package cqlcheck

import (
	"slices"
	"strings"
)

// Kind is the first keyword of a statement.
type Kind uint8

// The kinds of statement that [Parse] accepts.
const (
	Insert Kind = iota + 1
	Update
	Delete
)

// Statement is a parsed write. Names are as the server stores them: unquoted names are in lower case.
type Statement struct {
	Text            string // without comments and the final semicolon; send this text, not the original
	Kind            Kind
	Keyspace, Table string       // Keyspace is empty if the statement names none
	JSON            bool         // INSERT JSON, which has no Assignments
	Document        *Term        // of an INSERT JSON
	TTL, Timestamp  *Term        // the USING clause; nil if absent
	Assignments     []Assignment // inserted, updated or deleted columns
	Where           []Relation
	Conditional     bool // there is an IF clause, including IF EXISTS and IF NOT EXISTS
	If              []Relation
	Functions       []string // every function called, as name or keyspace.name
	Markers         int      // number of bind markers
}

// Assignment is a change to one column.
type Assignment struct {
	Column    string
	Element   bool  // only c[key] or c.field changes
	Key       *Term // of c[key]
	Subtracts bool  // c = c - x or c -= x
	Relative  bool  // the new value depends on the old one, as in c = c + x and c -= x
	Value     Term  // empty in a DELETE
}

// Relation is one comparison in a WHERE or IF clause. The parser splits (a, b) = (x, y) into one relation per column.
type Relation struct {
	Column   string
	Operator string // =, !=, <, <=, >, >=, in, contains or between
	Value    Term
	Packed   bool     // Value covers a whole list of columns, as in (a, b) = ?
	Columns  []string // that list, if Packed is set

	listStart int // the offset of Value in the parsed text, if the operator is in
}

// Term is a value in a statement.
type Term struct {
	Text   string
	Marker int // position among the statement's markers if the term is exactly one marker, otherwise -1

	Form     Form
	Name     string // the function of a Call, or the last operator of an Operation
	Elements []Term // the elements, arguments or operands; the keys and values of a map alternate

	nested []int // markers inside a compound term
}

// Form is the syntax of a term.
type Form uint8

// The forms of a term.
const (
	Atom       Form = iota // a marker, a constant or a name
	Tuple                  // in parentheses
	Collection             // in brackets or braces, which includes vectors and user-defined values
	Cast
	Call
	Operation
)

// Unquoted returns the content of a string constant, or else the term's text.
func (t Term) Unquoted() string {
	switch {
	case t.Form != Atom:
	case strings.HasPrefix(t.Text, "$$"):
		return t.Text[2 : len(t.Text)-2]
	case strings.HasPrefix(t.Text, "'"):
		return strings.ReplaceAll(t.Text[1:len(t.Text)-1], "''", "'")
	}
	return t.Text
}

// DeletesRows reports whether s deletes whole rows rather than columns.
func (s *Statement) DeletesRows() bool { return s.Kind == Delete && len(s.Assignments) == 0 }

// Columns returns every column that s names.
func (s *Statement) Columns() (names []string) {
	for _, a := range s.Assignments {
		names = append(names, a.Column)
	}
	for _, r := range slices.Concat(s.Where, s.If) {
		names = append(names, r.Column)
	}
	return names
}

// KeyValue returns the value of a primary key column, if s restricts the column to exactly one value.
func (s *Statement) KeyValue(column string) (value Term, ok bool) {
	n := 0
	for _, a := range s.Assignments {
		if s.Kind == Insert && a.Column == column {
			value, ok, n = a.Value, true, n+1
		}
	}
	for _, r := range s.Where {
		if r.Column == column {
			value, ok, n = r.Value, r.Operator == "=" && !r.Packed, n+1
		}
	}
	return value, ok && n == 1
}

// KeyMarkers returns the marker positions of the given key columns, or nil unless each is bound to one marker.
func (s *Statement) KeyMarkers(columns []string) (markers []int) {
	for _, c := range columns {
		v, ok := s.KeyValue(c)
		if !ok || v.Marker < 0 {
			return nil
		}
		markers = append(markers, v.Marker)
	}
	return markers
}

// Overwrites reports whether a second execution on the same row replaces everything that the first one wrote.
func (s *Statement) Overwrites() bool {
	partial := func(a Assignment) bool { return a.Element || a.Relative || a.Value.Marker < 0 }
	return s.Kind == Insert || s.Kind == Update && !slices.ContainsFunc(s.Assignments, partial)
}

// ValueSize describes the values that s assigns to or selects by the given columns: the markers that they contain, and
// the approximate number of bytes in their literals.
func (s *Statement) ValueSize(columns []string) (markers []int, literalBytes int) {
	add := func(column string, t Term) {
		if !slices.Contains(columns, column) {
			return
		}
		markers = append(markers, t.nested...)
		switch {
		case t.Marker >= 0:
			markers = append(markers, t.Marker)
		case strings.HasPrefix(t.Text, "0x"):
			literalBytes += len(t.Text)/2 - 1
		default:
			literalBytes += len(strings.Trim(t.Text, "'"))
		}
	}
	for _, a := range s.Assignments {
		add(a.Column, a.Value)
	}
	for _, r := range s.Where {
		add(r.Column, r.Value)
	}
	return markers, literalBytes
}
