package lease

import (
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// This file has what packages schedule, memory and ownershiptest reach through package access.
type (
	configAccess    = access.To[testOptions]
	ownershipAccess = access.Dynamic[internals]
)

type testOptions struct {
	Clock clock.Clock // The zero value is the system's clock.
}

type internals struct{ o *Ownership }

// JobBackend implements [jobstore.Source].
func (i internals) JobBackend() jobstore.Backend {
	o := i.o
	if o == nil {
		return jobstore.Backend{}
	}
	return jobstore.Backend{
		Store: jobstore.Of(o.store), Owner: o.owner, Timing: o.timing, Hooks: o.hooks, Closing: o.closing,
		Starts: o.jobStarts, Hints: o.hints, Changes: &o.jobChanges,
	}
}

// Driver returns the driver of this process's tenure of a resource, or nil.
func (i internals) Driver(resource string) *ownership.Driver {
	if g := i.o.grantOf(resource); g != nil {
		return g.driver
	}
	return nil
}
