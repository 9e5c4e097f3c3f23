// Package access is the only way in which one of Tenure's packages reaches the internals of another. It adds no name to the public
// API, and other modules cannot import it.
//
// A public type embeds a [To] under an unexported alias. The type argument is unexported too, and has exported fields or methods:
//
//	type fenceAccess = access.To[fenceInternals]
//
//	key, err := access.Of(fence).PartitionKey(id)
//
// The type's own package names the field, as in access.Of(&f.fenceAccess), or staticcheck takes it for unused.
//
// Where the internals are a function, the caller uses a zero value, as in access.Of(new(kafka.Worker)). Do not embed a To in a Config
// that users print or compare, because some libraries panic at an unexported field.
package access

// To holds the internals of the type that embeds it. It exports no field or method.
type To[T any] struct{ internals T }

func (a *To[T]) typed() *T { return &a.internals }

// Of returns the internals of a holder.
func Of[T any](holder interface{ typed() *T }) *T { return holder.typed() }

// Dynamic is a [To] that [As] finds too, for a type that users pass in an interface. A user's struct can embed it beside any To.
type Dynamic[T any] struct{ to[T] }

type to[T any] = To[T]

func (d *Dynamic[T]) untyped() any { return &d.internals }

// As is [Of] for a user's value of any type. It reports false unless that has [Dynamic] internals which implement the interface I.
func As[I any](holder any) (internals I, ok bool) {
	h, isHolder := holder.(interface{ untyped() any })
	if !isHolder {
		return internals, false
	}
	defer func() { _ = recover() }() // The holder, or a pointer that it embeds, can be nil.
	internals, ok = h.untyped().(I)
	return internals, ok
}
