package binder

import (
	"slices"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// anyList splits and joins a list without decoding its elements.
var anyList = cqlvalue.Type{ID: gocql.TypeList, Parts: []cqlvalue.Type{blobType}}

// Halve returns two statements that together write the same as s, each with half of its longest IN list. It returns only s if no list
// has several elements. s has a text of [Statement.Timestamped], and encoded values.
func Halve(s cqlclient.Statement) []cqlclient.Statement {
	parsed, err := cqlcheck.Parse(s.CQL)
	if err != nil {
		return []cqlclient.Statement{s}
	}
	var longest cqlcheck.Relation
	length := 0
	for _, r := range parsed.Where {
		if r.Operator != "in" {
			continue
		}
		if n := len(r.Value.Elements) + len(boundElements(s, r.Value)); n > length {
			longest, length = r, n
		}
	}
	if length < 2 {
		return []cqlclient.Statement{s}
	}
	keep := func(from, to int) cqlclient.Statement {
		if longest.Value.Marker >= 0 {
			args := slices.Clone(s.Args)
			args[longest.Value.Marker] = cqlclient.Raw(anyList.Join(boundElements(s, longest.Value)[from:to]))
			return cqlclient.Statement{CQL: s.CQL, Args: args}
		}
		text, lost := parsed.KeepElements(longest, from, to)
		part := cqlclient.Statement{CQL: text}
		for i, arg := range s.Args {
			if _, isLost := slices.BinarySearch(lost, i); !isLost {
				part.Args = append(part.Args, arg)
			}
		}
		return part
	}
	return []cqlclient.Statement{keep(0, length/2), keep(length/2, length)}
}

// boundElements returns the elements of the list of IN ?, or nil for IN (…).
func boundElements(s cqlclient.Statement, list cqlcheck.Term) [][]byte {
	if list.Marker < 0 {
		return nil
	}
	value, _ := s.Args[list.Marker].(cqlclient.Raw)
	elements, _ := anyList.Split(value)
	return elements
}
