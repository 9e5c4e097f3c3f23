// Package cqlerror has what identifies the errors of CQL statements and values. It imports no driver, so package blame can use it.
package cqlerror

import (
	"errors"
	"regexp"
	"strings"
)

// Package cassandra exports and documents these errors.
var (
	ErrStatement     = errors.New("invalid statement or value")
	ErrStatementText = errors.New("invalid statement text")
	ErrCondition     = errors.New("an IF condition of the statements is false; read the current state before retrying")
)

// gocql has one error type for wrong Go types and for bad values, so only its messages tell them apart.
var (
	cannotMarshal = regexp.MustCompile(`^can ?not marshal .+ into `)
	badValue      = regexp.MustCompile(`^can ?not marshal (string to |\[\]byte \d+ bytes|<nil> |tuple into slice|string into (date|smallint|tinyint))`)
	// ScyllaDB's fork has gocql's messages in v1.14.4, and these in v1.15.3 and later.
	forkWrongType = regexp.MustCompile(`^(marshal error: )?failed to marshal \w+: (unsupported|timeuuid) value type `)
)

// IsWrongType reports whether an error message of gocql.Marshal is about a Go type that the column can never take.
func IsWrongType(message string) bool {
	if cannotMarshal.MatchString(message) && !badValue.MatchString(message) {
		return true
	}
	return forkWrongType.MatchString(message) || strings.Contains(message, "UnsetValue is unsupported")
}

var authLookupFailure = regexp.MustCompile(`(^|: )Unable to perform auth(orization|entication)`)

// IsAuthLookupFailure reports whether a message is that of a node that cannot read system_auth. The server sends it with the code
// of a missing permission or a wrong password.
func IsAuthLookupFailure(message string) bool { return authLookupFailure.MatchString(message) }
