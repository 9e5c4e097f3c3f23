package gocqlv2

import (
	"errors"
	"reflect"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// A program that is moving to driver v2 can still replace gocql by ScyllaDB's fork. This module has its own code for that,
// because users combine it with later versions of the library, whose internal packages may differ.

// newCodecError returns a gocql.MarshalError or UnmarshalError. Both are strings in gocql. In the fork they are structs without a
// constructor, so the result has no text there.
func newCodecError[E error](message string) (err E) {
	if v := reflect.ValueOf(&err).Elem(); v.Kind() == reflect.String {
		v.SetString(message)
	}
	return err
}

// forkResponse is a node's error response in the fork from v1.17, where it is no RequestError.
type forkResponse interface {
	error
	GetCode() int
	GetMessage() string
}

type adaptedResponse struct{ forkResponse }

func (e adaptedResponse) Code() int       { return e.GetCode() }
func (e adaptedResponse) Message() string { return e.GetMessage() }

// withoutForkWrapper removes the wrapper that the fork puts around every error of a request.
func withoutForkWrapper(err error) error {
	if _, wrapped := err.(interface{ PotentiallyExecuted() bool }); wrapped {
		return errors.Unwrap(err)
	}
	return err
}

// refuseHiddenPort refuses an AddressTranslator whose port this module's dialers cannot see, as in the fork from v1.17.1.
func refuseHiddenPort(cluster *gocql.ClusterConfig) error {
	_, hidden := any(new(gocql.HostInfo)).(interface{ ScyllaShardCount() int }) // Earlier versions lack this method.
	if !hidden || cluster.AddressTranslator == nil || cluster.HostDialer == nil {
		return nil
	}
	return ownership.Invalid("AddressTranslator", "set", "must not be combined with HostDialer or SslOpts while scylladb/gocql replaces gocql",
		"give Tenure a configuration from gocql.NewCluster")
}
