package cqlvalue

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// checkDriver refuses a value that was written for another driver. gocql would ignore its marshaling method and store the
// underlying Go value, such as the plaintext of a type that encrypts itself.
func checkDriver(v reflect.Value) error {
	if encoderOf(v.Type()) != foreignEncoder {
		return nil
	}
	return ownership.Invalid("Go type "+v.Type().String(), "written for another Cassandra driver",
		"must use the types and marshaling interfaces of github.com/gocql/gocql",
		"for driver v2, bind it with CQL or Value of the module cassandra/gocqlv2; otherwise convert the value")
}

// encoder says which code is meant to encode a Go type.
type encoder uint8

const (
	driverEncoder  encoder = iota // gocql
	ownEncoder                    // a method that gocql calls
	foreignEncoder                // another driver, or a method that only another driver calls
)

var (
	encoders sync.Map // reflect.Type to encoder

	marshaler      = reflect.TypeFor[gocql.Marshaler]()
	udtMarshaler   = reflect.TypeFor[gocql.UDTMarshaler]()
	foreignDrivers = []string{"github.com/apache/cassandra-gocql-driver", "github.com/scylladb/gocql/"}
)

func encoderOf(t reflect.Type) encoder {
	known, ok := encoders.Load(t)
	if !ok {
		known = findEncoder(t)
		encoders.Store(t, known)
	}
	return known.(encoder)
}

func findEncoder(t reflect.Type) encoder {
	pointer := reflect.PointerTo(t) // its method set includes both kinds of receiver
	_, hasMarshalCQL := pointer.MethodByName("MarshalCQL")
	_, hasMarshalUDT := pointer.MethodByName("MarshalUDT")
	inDriver := func(driver string) bool { return strings.HasPrefix(t.PkgPath()+"/", driver) }
	switch {
	case isGocqlxUDT(t):
		return driverEncoder
	case t.Implements(marshaler):
		return ownEncoder
	case hasMarshalCQL && !pointer.Implements(marshaler),
		hasMarshalUDT && !pointer.Implements(udtMarshaler),
		slices.ContainsFunc(foreignDrivers, inDriver):
		return foreignEncoder
	case t.Implements(udtMarshaler) && t.Kind() != reflect.Pointer: // gocql dereferences before it looks for MarshalUDT
		return ownEncoder
	}
	return driverEncoder
}
