package cqlvalue

import (
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// DataError marks err as ErrStatement: the same program can succeed with other data.
func DataError(err error) error { return &statementError{err: err} }

// ProgramError marks err as ErrStatement and ErrStatementText: the program or the schema must change.
func ProgramError(err error) error { return &statementError{err: err, program: true} }

type statementError struct {
	err     error
	program bool
}

func (e *statementError) Error() string { return Truncate(e.err.Error()) }
func (e *statementError) Unwrap() error { return e.err }
func (e *statementError) Is(target error) bool {
	return target == cqlerror.ErrStatement || target == ownership.ErrInvalid || target == cqlerror.ErrStatementText && e.program
}

// maxErrorBytes bounds the text of one statement's error. The driver and the server quote values in full.
const maxErrorBytes = 450

// Truncate cuts the middle out of a long error text, because errors name the cause first and the remedy last.
func Truncate(s string) string {
	if len(s) <= maxErrorBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxErrorBytes/2]+"…"+s[len(s)-maxErrorBytes/2:], "")
}
