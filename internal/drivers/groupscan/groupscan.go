// Package groupscan is the contract between package kafka and the tenure command, for reading many groups at once. It is internal so
// that it can change.
package groupscan

import (
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// Snapshot is what an Observer of one group would show. Its jobs and holders are from the same position in the claims log.
type Snapshot struct {
	Jobs    map[string]jobstore.Entry
	Holders []ownership.Holder
	Members []ownership.Member
	// HeldSince has the start of each holder's tenure by resource, or zero if the log does not tell.
	HeldSince map[string]time.Time
	// Empty means that the topic has no record, so nothing shows that it is a claims log.
	Empty bool
	// Err is why Jobs, Holders and Members are empty.
	Err error
}

var (
	// ErrForeign means that the topic does not start like the claims log of that group.
	ErrForeign = errors.New("the topic is not the group's claims log")
	// ErrNeedsObserver means that the log is large or in the queue mode, or that the group is no plain classic group.
	ErrNeedsObserver = errors.New("only an Observer can read the group")
)
