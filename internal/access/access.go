// Package access is the only way in which one of Tenure's packages reaches the internals of another. It adds no name to the public
// API, and other modules cannot import it.
//
// A public type embeds a [To] under an unexported alias. The type argument is unexported too, and has exported fields or methods:
//
//	type fenceAccess = access.To[fenceInternals]
//
//	key, err := access.Of(fence).PartitionKey(id)
package access

import "reflect"

// To holds the internals of the type that embeds it. It exports no field or method.
type To[T any] struct{ internals T }

func (a *To[T]) typed() *T    { return &a.internals }
func (a *To[T]) untyped() any { return &a.internals }

// Of returns the internals of a holder.
func Of[T any](holder interface{ typed() *T }) *T { return holder.typed() }

// As is [Of] for a user's value of any type. It reports false unless that has internals which implement the interface I.
func As[I any](holder any) (internals I, ok bool) {
	h, ok := holder.(interface{ untyped() any })
	if !ok || isNilPointer(holder) {
		return internals, false
	}
	internals, ok = h.untyped().(I)
	return internals, ok
}

func isNilPointer(value any) bool {
	v := reflect.ValueOf(value)
	return v.Kind() == reflect.Pointer && v.IsNil()
}
