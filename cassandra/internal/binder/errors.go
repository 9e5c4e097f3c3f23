package binder

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// blameRule blames the program for a broken rule, unless the rule is about a value.
func blameRule(err error) error {
	if _, ok := errors.AsType[cqlcheck.ValueError](err); ok {
		return cqlvalue.DataError(err)
	}
	return cqlvalue.ProgramError(err)
}

// badLiteral matches the errors of PREPARE for a value in the text. The server has seen no other data, so the program causes
// every other refusal.
var badLiteral = regexp.MustCompile(`(?i)^(invalid \w+ constant|invalid (null|ascii|version for|duration|\w+ literal .*is not of type)|` +
	`unable to|cannot parse|could not decode|error decoding|got null|null is not|timeuuid supports|\(timetype\)|input )`)

// Explain decides whose fault the server's refusal is, and adds a remedy.
func Explain(err error) error {
	switch cqlclient.CauseOf(err) {
	case cqlclient.CauseStatement:
		if cqlclient.IsMalformed(err) {
			return cqlvalue.ProgramError(err)
		}
		return cqlvalue.DataError(err)
	case cqlclient.CauseMissingTable, cqlclient.CauseUnknownName:
		return &cqlclient.InvalidError{Err: fmt.Errorf("%w; check the table's schema and that all nodes agree on it", err)}
	}
	return cqlclient.Explain(err)
}

// unknownNameError reports a name that one node's schema lacks. That node may be behind, so the statement is blamed only if all
// nodes agree.
type unknownNameError struct {
	error
	ifAgreed error
}

func (e *unknownNameError) Unwrap() error { return e.error }
