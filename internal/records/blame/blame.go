// Package blame decides whether a record has caused an error, and limits how many records are rejected for errors that the
// user has not marked. The Worker and both sinks use it. It imports no database driver.
package blame

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/drivers/errtext"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
)

// Packages kafka, sink and sqlsink export and describe these errors.
var (
	ErrRetry     = errors.New("temporary failure")
	ErrBadRecord = errors.New("bad record")
)

// Cause says what has caused an error.
type Cause uint8

const (
	// Outage means that the environment or the program is at fault, so good records would fail too.
	Outage Cause = iota
	// Doubtful means that the record is at fault if the error recurs; see [Doubts].
	Doubtful
	// Record means that the record is taken to be at fault. No list of outages is complete, so a [Limit] applies.
	Record
	// Marked means that the error wraps ErrBadRecord.
	Marked
)

// Classify returns the cause of an error that has occurred on a record. r is nil if the record is not known.
func Classify(err error, r *kgo.Record) Cause {
	cause := Outage
	_ = usercode.Recover(func() error { // The methods of a nil pointer can panic.
		cause = classify(err, r)
		return nil
	})
	return cause
}

// ClassifyWrite is Classify for an error of Tenure's own write. That is an outage, unless the target has refused data. A missing
// topic, table or permission would fail good records too.
func ClassifyWrite(err error, r *kgo.Record) Cause {
	byCassandra := errors.Is(err, cqlerror.ErrStatement) || errors.Is(err, cqlerror.ErrCondition)
	byPostgres := sqlcode.HasDriverError(err) && postgresBlamesData(sqlcode.State(err), err.Error()) // a deferred constraint or trigger
	if !byCassandra && !byPostgres && !isRefusedByKafka(err) {
		return Outage
	}
	return Classify(err, r) // It can wrap the error of a value's marshaler, which may have called a service.
}

// classify applies the first rule that fits. Types come before texts, because a text can quote the record.
func classify(err error, r *kgo.Record) Cause {
	if panicked, ok := errors.AsType[*usercode.PanicError](err); ok && !errors.Is(err, ErrBadRecord) {
		if panicked.Cause == nil { // The value is no error, but log.Panic passes the text of one.
			return recordIf(!isConnectionFailure(errors.New(panicked.Text)))
		}
		err = panicked.Cause
	}
	tree := flatten(err)
	switch {
	case err == nil:
		return Record
	case errors.Is(err, ErrBadRecord):
		return Marked
	case isOneOf(err, outageErrors), writeguard.NeedsReload(err):
		return Outage
	case slices.ContainsFunc(tree, isInvalidArgument):
		return Record
	case slices.ContainsFunc(tree, isOutageType):
		return Outage
	}
	if cause, found := classifyCassandra(err, tree); found {
		return cause
	}
	if cause, found := classifyCopy(tree); found {
		return cause
	}
	if cause, found := classifySQL(err); found {
		return cause
	}
	switch {
	case matchesText(tree, invalidArgumentText):
		return Record
	case matchesText(tree, outageText), slices.ContainsFunc(tree, isConnectionFailure):
		return Outage
	case isEOF(err) && hasContent(r):
		return Outage
	case MayBeClosedConnection(err):
		return Doubtful
	}
	return Record
}

// flatten returns every error in the tree of err. errors.As would stop at the first one of a type.
func flatten(err error) []error {
	if err == nil {
		return nil
	}
	tree := []error{err}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return append(tree, flatten(errors.Unwrap(err))...)
	}
	for _, inner := range joined.Unwrap() {
		tree = append(tree, flatten(inner)...)
	}
	return tree
}

func isOneOf(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

func unquotedText(err error) string { return errtext.Unquoted(err.Error()) }

func matchesText(tree []error, pattern *regexp.Regexp) bool {
	return slices.ContainsFunc(tree, func(err error) bool { return pattern.MatchString(unquotedText(err)) })
}

var eofText = regexp.MustCompile(`(^|: )EOF$`)

// isEOF matches io.EOF. lib/pq and go-redis return nothing else for as long as a proxy has no server behind it. Decoders return it
// for an empty input, and io.ErrUnexpectedEOF for a truncated one.
func isEOF(err error) bool {
	return errors.Is(err, io.EOF) || eofText.MatchString(errtext.Ends(err.Error()))
}

func hasContent(r *kgo.Record) bool {
	return r != nil && slices.ContainsFunc(r.Value, func(b byte) bool { return !unicode.IsSpace(rune(b)) })
}

// MayBeClosedConnection reports whether an error can come from a closed connection as well as from a truncated record.
func MayBeClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// maxDoubtedAttempts exceeds the two connections that gocql has to a node.
const maxDoubtedAttempts = 3

// Doubts counts the [Doubtful] failures of a record. A bad record fails in the same way each time, while the next request
// uses another connection, or fails with an error that is known to be an outage.
type Doubts struct {
	record   *kgo.Record
	attempts int
}

// TryAgain counts a doubtful failure, and reports whether the record gets another attempt.
func (d *Doubts) TryAgain(r *kgo.Record) bool {
	if d.record != r {
		d.record = r
		d.attempts = 0
	}
	d.attempts++
	return d.attempts < maxDoubtedAttempts
}
