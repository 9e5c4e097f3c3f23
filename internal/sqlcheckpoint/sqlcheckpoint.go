// Package sqlcheckpoint lets package sqlsink read the checkpoints of a sqlfence.Fence without a takeover. A method of Fence would
// add to the public API.
package sqlcheckpoint

import "context"

// Reader makes one attempt for each call, takes no lock on a fence, and calls no hook.
type Reader interface {
	// Checkpoint returns that of a fence, or "".
	Checkpoint(ctx context.Context, name string) (string, error)
	// Checkpoints returns the wanted checkpoints by the name of their fence.
	Checkpoints(ctx context.Context, isWanted func(name string) bool) (map[string]string, error)
}

// Access is embedded in a Fence. It exports no field or method.
type Access struct{ r Reader }

// NewAccess returns the Access from which [ReaderOf] gets r.
func NewAccess(r Reader) Access { return Access{r} }

func (a Access) reader() Reader { return a.r }

// ReaderOf takes a *sqlfence.Fence.
func ReaderOf(fence interface{ reader() Reader }) Reader { return fence.reader() }
