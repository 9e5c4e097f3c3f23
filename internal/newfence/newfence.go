// Package newfence tells a sink whether a takeover on Cassandra has found no token. A method of cassandra.Writer would add to the
// public API.
package newfence

import "context"

type key struct{}

// Watch returns the context for one takeover. Read installed after the takeover has returned.
func Watch(ctx context.Context) (_ context.Context, installed *bool) {
	installed = new(bool)
	return context.WithValue(ctx, key{}, installed), installed
}

// Installed reports that the takeover has installed the partition's first token.
func Installed(ctx context.Context) {
	if installed, ok := ctx.Value(key{}).(*bool); ok {
		*installed = true
	}
}
