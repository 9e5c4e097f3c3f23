package gocqlv2

import (
	"errors"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
)

type forkUnavailable struct{ Alive int }

func (*forkUnavailable) Error() string      { return "unavailable" }
func (*forkUnavailable) GetCode() int       { return v2.ErrCodeUnavailable }
func (*forkUnavailable) GetMessage() string { return "unavailable" }

type forkWrapper struct{ error }

func (e forkWrapper) Unwrap() error           { return e.error }
func (forkWrapper) PotentiallyExecuted() bool { return false }

type forkCodecError struct{ msg string }

func (e forkCodecError) Error() string { return e.msg }

func TestErrorsOfTheForkAreConverted(t *testing.T) {
	err := forkWrapper{&forkUnavailable{Alive: 1}}
	if got, ok := errors.AsType[*v2.RequestErrUnavailable](Error(err)); !ok || got.Alive != 1 {
		t.Errorf("Error gives %v", got)
	}
	if _, ok := forPolicy(err).(*v2.RequestErrUnavailable); !ok {
		t.Errorf("a policy gets a %T", forPolicy(err))
	}
	if got := newCodecError[forkCodecError]("text"); got.Error() != "text" {
		t.Errorf("the codec's error is %q", got)
	}
}
