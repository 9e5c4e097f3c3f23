package cqlclient

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// Explain wraps a driver error with its meaning and a remedy.
func Explain(err error) error {
	var unavailable *gocql.RequestErrUnavailable
	var failure connectFailure
	request, responded := cqlerror.AsServer(err)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &failure) && failure.refused:
		return err
	case isAuthOutage(err):
		return explainAuthOutage(err)
	case errors.Is(err, gocql.ErrNoConnections):
		return fmt.Errorf("no node can be reached: %w; check that Cassandra is up and the addresses are right, and that they include DataCenter if it is set", err)
	case errors.Is(err, gocql.ErrSessionClosed):
		return fmt.Errorf("the gocql session is closed: %w; close the session last", err)
	case errors.Is(err, gocql.ErrNoStreams):
		return fmt.Errorf("the connection has no free stream: %w; raise ClusterConfig.NumConns", err)
	case errors.As(err, &unavailable):
		return fmt.Errorf("too few replicas are up: %d of the %d that %v needs: %w",
			unavailable.Alive, unavailable.Required, levelName(unavailable.Consistency), err)
	case !responded:
		return err
	}
	switch request.Code() {
	case gocql.ErrCodeUnauthorized:
		return fmt.Errorf("%w: %w; grant this user that permission, unless its role was dropped or may not log in", fs.ErrPermission, err)
	case gocql.ErrCodeCredentials:
		return fmt.Errorf("wrong user or password: %w; check ClusterConfig.Authenticator", err)
	case gocql.ErrCodeOverloaded:
		return fmt.Errorf("the node is overloaded: %w; reduce the load", err)
	case gocql.ErrCodeBootstrapping:
		return fmt.Errorf("the node is still bootstrapping: %w", err)
	case gocql.ErrCodeInvalid, gocql.ErrCodeConfig:
		if CauseOf(err) == CauseMissingTable {
			return &cqlerror.Explained{Meaning: "the schema is missing", Err: err, Remedy: "run CreateSchema once"}
		}
	}
	return err
}

func explainAuthOutage(err error) error {
	return answeredLogin("the node cannot read system_auth", err, "check that it reaches the other nodes, and that system_auth has several replicas")
}

func answeredLogin(meaning string, err error, remedy string) error {
	return &cqlerror.Explained{Meaning: meaning, Err: err, Remedy: remedy, Kind: cqlerror.ErrLoginAnswered}
}

// levelName also names the serial levels, which gocql.Consistency does not.
func levelName(c gocql.Consistency) string {
	if isSerial(c) {
		return gocql.SerialConsistency(c).String()
	}
	return c.String()
}

// InvalidError makes a permanent server or driver error match [ownership.ErrInvalid].
type InvalidError struct{ Err error }

func (e *InvalidError) Error() string { return e.Err.Error() }

func (e *InvalidError) Unwrap() error { return e.Err }

func (e *InvalidError) Is(target error) bool { return target == ownership.ErrInvalid }
