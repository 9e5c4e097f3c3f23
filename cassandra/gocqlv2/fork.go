package gocqlv2

import (
	"errors"
	"reflect"

	"github.com/gocql/gocql"
)

// A program that is moving to driver v2 can still replace gocql by ScyllaDB's fork. This module has its own code for that,
// because users combine it with later versions of the library, whose internal packages may differ.

// newCodecError returns a gocql.MarshalError or UnmarshalError. Both are strings in gocql, and structs in the fork.
func newCodecError[E error](message string) (err E) {
	v := reflect.ValueOf(&err).Elem()
	if v.Kind() == reflect.String {
		v.SetString(message)
	} else {
		setField(v, "msg", reflect.ValueOf(message))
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

// hidesTranslatedPort reports whether a dialer gets a node's own port, whatever an AddressTranslator has returned.
func hidesTranslatedPort() bool {
	_, found := reflect.TypeFor[gocql.HostInfo]().FieldByName("translatedAddresses")
	return found
}
