package background

import "context"

// A group travels in a context because a parameter or a method would add to the public API.
type (
	ownershipKey struct{}
	sinkKey      struct{}
)

// IsOwnershipKey reports whether a context's Value is called by [OwnershipOf].
func IsOwnershipKey(key any) bool { return key == ownershipKey{} }

// OwnershipOf returns the group of the ownership that has granted a tenure, given one of the tenure's contexts. It is nil for an
// adapter without a group.
func OwnershipOf(ctx context.Context) *Group {
	g, _ := ctx.Value(ownershipKey{}).(*Group)
	return g
}

// WithSink returns the context under which a sink opens its journal.
func WithSink(ctx context.Context, g *Group) context.Context {
	return context.WithValue(ctx, sinkKey{}, g)
}

// SinkOf returns the group of [WithSink], or nil.
func SinkOf(ctx context.Context) *Group {
	g, _ := ctx.Value(sinkKey{}).(*Group)
	return g
}
