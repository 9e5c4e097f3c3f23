package gocqlv2

import (
	"fmt"
	"reflect"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

var v2Package = reflect.TypeFor[v2.ClusterConfig]().PkgPath()

// detailedTypes are the types of the server's errors that both drivers have, by code.
var detailedTypes = map[int]reflect.Type{
	v2.ErrCodeAlreadyExists:   reflect.TypeFor[v2.RequestErrAlreadyExists](),
	v2.ErrCodeCASWriteUnknown: reflect.TypeFor[v2.RequestErrCASWriteUnknown](),
	v2.ErrCodeCDCWriteFailure: reflect.TypeFor[v2.RequestErrCDCWriteFailure](),
	v2.ErrCodeFunctionFailure: reflect.TypeFor[v2.RequestErrFunctionFailure](),
	v2.ErrCodeReadFailure:     reflect.TypeFor[v2.RequestErrReadFailure](),
	v2.ErrCodeReadTimeout:     reflect.TypeFor[v2.RequestErrReadTimeout](),
	v2.ErrCodeUnavailable:     reflect.TypeFor[v2.RequestErrUnavailable](),
	v2.ErrCodeUnprepared:      reflect.TypeFor[v2.RequestErrUnprepared](),
	v2.ErrCodeWriteFailure:    reflect.TypeFor[v2.RequestErrWriteFailure](),
	v2.ErrCodeWriteTimeout:    reflect.TypeFor[v2.RequestErrWriteTimeout](),
}

// plainTypes are the types that v2.1 adds. They are given by name so that this package also builds with v2.0.
var plainTypes = map[int]string{
	v2.ErrCodeBootstrapping: "RequestErrBootstrapping",
	v2.ErrCodeConfig:        "RequestErrConfig",
	v2.ErrCodeCredentials:   "RequestErrCredentials",
	v2.ErrCodeInvalid:       "RequestErrInvalid",
	v2.ErrCodeOverloaded:    "RequestErrOverloaded",
	v2.ErrCodeSyntax:        "RequestErrSyntax",
	v2.ErrCodeTruncate:      "RequestErrTruncate",
	v2.ErrCodeUnauthorized:  "RequestErrUnauthorized",
}

// convertRequestError returns a server's error as one of detailedTypes, or else unchanged.
func convertRequestError(request gocql.RequestError) v2.RequestError {
	t, ok := detailedTypes[request.Code()]
	if !ok {
		return request
	}
	return newRequestError(t, request).Interface().(v2.RequestError)
}

// asRequestError is errors.As for a target such as **v2.RequestErrUnavailable.
func asRequestError(err error, target any) bool {
	pointer := reflect.ValueOf(target).Elem()
	if pointer.Kind() != reflect.Pointer || pointer.Type().Elem().PkgPath() != v2Package {
		return false
	}
	t := pointer.Type().Elem()
	for _, request := range requestErrors(err) {
		if t == detailedTypes[request.Code()] || t.Name() == plainTypes[request.Code()] {
			pointer.Set(newRequestError(t, request))
			return true
		}
	}
	return false
}

// requestErrors returns the server's errors in the tree of err.
func requestErrors(err error) (found []gocql.RequestError) {
	switch err := err.(type) {
	case gocql.RequestError:
		return []gocql.RequestError{err}
	case forkResponse:
		return []gocql.RequestError{adaptedResponse{err}}
	case interface{ Unwrap() error }:
		return requestErrors(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range err.Unwrap() {
			found = append(found, requestErrors(part)...)
		}
	}
	return found
}

// newRequestError returns a pointer to a t with the code, the message and the exported fields of request.
func newRequestError(t reflect.Type, request gocql.RequestError) reflect.Value {
	converted := reflect.New(t)
	setField(converted.Elem(), "code", reflect.ValueOf(request.Code()))
	setField(converted.Elem(), "message", reflect.ValueOf(request.Message()))
	source := reflect.Indirect(reflect.ValueOf(request))
	if adapted, ok := request.(adaptedResponse); ok {
		source = reflect.Indirect(reflect.ValueOf(adapted.forkResponse))
	}
	if source.Kind() != reflect.Struct {
		return converted
	}
	for field, value := range source.Fields() {
		if field.IsExported() {
			setField(converted.Elem(), field.Name, value)
		}
	}
	return converted
}

// refuseChangedErrors refuses a driver in whose errors newRequestError cannot set the code and the message.
func refuseChangedErrors(types map[int]reflect.Type) error {
	for _, t := range types {
		code, _ := t.FieldByName("code")
		message, _ := t.FieldByName("message")
		if code.Type != reflect.TypeFor[int]() || message.Type != reflect.TypeFor[string]() {
			return ownership.Invalid("driver v2", fmt.Sprintf("a version whose %v has other private fields", t),
				"must be a version that gocqlv2 supports", "upgrade gocqlv2, or use a version that docs/reference/drivers.md lists")
		}
	}
	return nil
}

// setField sets a field if the struct has it. The field may be unexported: driver v2 has no constructor for its errors, and the
// Code and Error methods of a literal return 0 and "".
func setField(target reflect.Value, name string, value reflect.Value) {
	field := target.FieldByName(name)
	if field.Kind() == value.Kind() && value.CanConvert(field.Type()) {
		reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(value.Convert(field.Type()))
	}
}
