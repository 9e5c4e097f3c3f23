package cassandra

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// What the server or the driver calls bad input of the user's is ErrInvalid, and
// nothing else is. CreateSchema does not help a table of theirs.
func TestExplainInput(t *testing.T) {
	for _, err := range []error{
		requestError{gocql.ErrCodeInvalid, "unconfigured table ledger"},
		requestError{gocql.ErrCodeSyntax, "line 1"},
		*new(gocql.MarshalError),
	} {
		if got := explainInput(err); !errors.Is(got, ownership.ErrInvalid) || !errors.Is(got, err) || strings.Contains(got.Error(), "CreateSchema") {
			t.Errorf("%v; want bad input", got)
		}
	}
	for _, err := range []error{
		requestError{gocql.ErrCodeUnauthorized, "x"}, requestError{gocql.ErrCodeOverloaded, "x"}, requestError{gocql.ErrCodeServer, "x"},
		requestError{code: gocql.ErrCodeUnavailable}, gocql.ErrSessionClosed, context.Canceled, io.EOF,
	} {
		if got := explainInput(err); errors.Is(got, ownership.ErrInvalid) || !errors.Is(got, err) {
			t.Errorf("%v is no bad input", got)
		}
	}
	if explainInput(nil) != nil {
		t.Error("nil is no error")
	}
}

func explainInput(err error) error { return (&Fence{}).explain(context.Background(), err) }

// requestError implements gocql.RequestError.
type requestError struct {
	code    int
	message string
}

func (e requestError) Code() int       { return e.code }
func (e requestError) Message() string { return e.message }
func (e requestError) Error() string   { return e.message }

func TestNilContextIsBadInput(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		var none context.Context
		for name, call := range map[string]func() error{
			"Write":      func() error { _, err := s.w.Write(none, put(1, "a")); return err },
			"Do":         func() error { _, err := s.w.Do(none, Operation{ID: "1"}); return err },
			"Settle":     func() error { _, err := s.w.Settle(none, nil); return err },
			"TakeOverAs": func() error { _, err := s.f.TakeOverAs(none, fence.Stamp{Token: 1}, "a"); return err },
			"NewFence": func() error {
				_, err := NewFence(none, s.session, FenceConfig{Keyspace: "app", Table: "shelf"})
				return err
			},
			"Query": func() error { return s.w.Query(none, "SELECT k FROM app.shelf WHERE id='a'").Exec() },
		} {
			if err := call(); !errors.Is(err, ownership.ErrInvalid) {
				s.Errorf("%s: %v", name, err)
			}
		}
	})
}
