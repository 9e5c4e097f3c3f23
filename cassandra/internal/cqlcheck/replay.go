package cqlcheck

import (
	"regexp"
	"slices"
	"strings"
)

// deterministicFunction matches built-in functions whose result depends only on their arguments. Underscores are removed
// first, because Cassandra 5 has both spellings.
var deterministicFunction = regexp.MustCompile(`^(system\.)?(fromjson|todate|totimestamp|tounixtimestamp|mintimeuuid|maxtimeuuid|` +
	`abs|round|blobas` + NativeType + `|` + NativeType + `asblob)$`)

// NativeType is a regular expression for the names of the scalar types.
const NativeType = `(ascii|bigint|boolean|date|decimal|double|duration|float|inet|int|smallint|text|time|timestamp|timeuuid|tinyint|uuid|varchar|varint)`

// ValueError marks an error that is about one value rather than the statement's form.
type ValueError struct{ error }

func (e ValueError) Unwrap() error { return e.error }

// CheckReplayable rejects a statement whose form makes a second execution with the same timestamp differ from the first.
// Package binder applies the rules that depend on column types.
func (s *Statement) CheckReplayable() error {
	switch {
	case s.Conditional:
		return Invalid(s.Text, "must not have an IF condition, which a journal cannot replay", "read with Query and decide in the owner, or use Fence")
	case s.Timestamp != nil:
		return Invalid(s.Text, "must not set a TIMESTAMP, because the journal orders writes by its own", "remove it")
	case s.DeletesRange() && s.hasWord("fromjson", "from_json"):
		return Invalid(s.Text, "must not bound a range by fromJson()", "bind a value")
	case s.DeletesRange() && s.hasWord("null"):
		return ValueError{Invalid(s.Text, "must not bound a range by null", "bind a value")}
	}
	for _, name := range s.Functions {
		if !deterministicFunction.MatchString(strings.ReplaceAll(name, "_", "")) {
			return Invalid(s.Text, "must not call "+name+"(), which can return another value on replay", "bind the value")
		}
	}
	return nil
}

// DeletesRange reports whether s deletes a slice of rows. Coordinators do not validate the bounds of a slice, and replicas
// fail on one that is null or too long.
func (s *Statement) DeletesRange() bool {
	return s.DeletesRows() && slices.ContainsFunc(s.Where, func(r Relation) bool { return r.Operator != "=" && r.Operator != "in" })
}

// Qualified returns the statement's text with an explicit keyspace, so that it means the same in every session.
func (s *Statement) Qualified(quotedKeyspace string) string {
	if s.Keyspace != "" {
		return s.Text
	}
	at := s.fromTable()[0].start
	return s.Text[:at] + " " + quotedKeyspace + "." + s.Text[at:]
}

// WithTimestamp returns the statement with a marker for its write timestamp.
func (s *Statement) WithTimestamp() (*Statement, error) {
	tokens := s.fromTable()
	// These keywords are reserved, so the first one is where the USING clause is or belongs.
	next := tokens[slices.IndexFunc(tokens, func(t token) bool {
		return t.kind == endToken || t.is("using") || s.Kind != Insert && t.is("set", "where")
	})]
	text := s.Text[:next.start] + " USING TIMESTAMP ? " + s.Text[next.start:]
	if next.is("using") {
		text = s.Text[:next.end] + " TIMESTAMP ? AND " + s.Text[next.end:]
	}
	const verb = len("UPDATE") // gocql prepares a query only if a space follows its verb
	return Parse(text[:verb] + " " + strings.TrimSpace(text[verb:]))
}

func (s *Statement) hasWord(words ...string) bool {
	return slices.ContainsFunc(s.fromTable(), func(t token) bool { return t.is(words...) })
}

// fromTable returns the tokens from the table's name on.
func (s *Statement) fromTable() []token {
	tokens, _, _ := lex(s.Text)
	return tokens[1+slices.IndexFunc(tokens, func(t token) bool { return t.is("into", "update", "from") }):]
}
