package gocqlv2

import (
	"errors"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

type forkUnavailable struct{ Alive int }

func (*forkUnavailable) Error() string      { return "unavailable" }
func (*forkUnavailable) GetCode() int       { return v2.ErrCodeUnavailable }
func (*forkUnavailable) GetMessage() string { return "unavailable" }

type forkWrapper struct{ error }

func (e forkWrapper) Unwrap() error           { return e.error }
func (forkWrapper) PotentiallyExecuted() bool { return false }

func TestErrorsOfTheForkAreConverted(t *testing.T) {
	err := forkWrapper{&forkUnavailable{Alive: 1}}
	if got, ok := errors.AsType[*v2.RequestErrUnavailable](Error(err)); !ok || got.Alive != 1 {
		t.Errorf("Error gives %v", got)
	}
	if _, ok := forPolicy(err).(*v2.RequestErrUnavailable); !ok {
		t.Errorf("a policy gets a %T", forPolicy(err))
	}
}

// The codec's errors have no text in the fork if this module has made them.
func TestCodecErrorsKeepTheTextOfDriverV2(t *testing.T) {
	marshal := Error(codecError{v2.MarshalError("text"), *new(gocql.MarshalError)})
	if got, _ := errors.AsType[v2.MarshalError](marshal); got != "text" || marshal.Error() != "text" {
		t.Errorf("%q has the MarshalError %q", marshal, got)
	}
	unmarshal := Error(codecError{v2.UnmarshalError("text"), *new(gocql.UnmarshalError)})
	if got, _ := errors.AsType[v2.UnmarshalError](unmarshal); got != "text" || unmarshal.Error() != "text" {
		t.Errorf("%q has the UnmarshalError %q", unmarshal, got)
	}
}
