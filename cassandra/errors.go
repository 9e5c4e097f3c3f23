package cassandra

import (
	"errors"
	"strings"

	"github.com/tenure-go/tenure/ownership"
)

// ErrStatement marks an error caused by the statements of a call, their values, their size or the partition key. The
// same call would fail again, while other calls can succeed. Every such error also matches [ownership.ErrInvalid].
// Outages, missing permissions, a missing table and a node with an outdated schema never match ErrStatement.
var ErrStatement = errors.New("invalid statement or value")

// statementError marks an error as [ErrStatement].
type statementError struct{ err error }

func (e *statementError) Error() string { return truncate(e.err.Error(), maxErrorBytes) }
func (e *statementError) Unwrap() error { return e.err }
func (e *statementError) Is(target error) bool {
	return target == ErrStatement || target == ownership.ErrInvalid
}

// maxErrorBytes bounds the text of one statement's error. The driver and the server quote values in full.
const maxErrorBytes = 450

// truncate cuts the middle out of a long text, because errors name the cause first and the remedy last.
func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(s[:limit/2]+"…"+s[len(s)-limit/2:], "")
}
