package sqlfence

import (
	"errors"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// ErrSuperseded means that the fence's row is not as this Writer left it, though no higher token is stored. Either another
// Writer took over with the same token, or the database lost commits in a failover or restore. The write was not applied.
//
// If that Writer belongs to another tenure, this one's tenure has ended. Otherwise the error matches [ownership.ErrRecoverable].
var ErrSuperseded = writeguard.Unusable(errors.New("another writer has the same token, or the database lost commits; take over again and reload the state"))

var (
	errTimeout          = errors.New("no response in time: the database, its synchronous replica or the connection pool is slow or unavailable, or another transaction holds the fence's lock")
	errConnectionLost   = errors.New("the connection ended during the transaction; the server also ends one that pauses for Config.Timeout")
	errEnded            = errors.New("the transaction was committed or rolled back inside the function; return every statement's error, and do not commit, roll back or run DDL")
	errReadOnly         = errors.New("the connection is read-only, and was closed; the pool must reach the primary")
	errBrokenConnection = errors.New("a pooled connection was broken")
	errConnecting       = errors.New("connecting to the SQL database has failed")
	errIgnoredContext   = errors.New("the driver has not returned in time")
	errCommitRefused    = errors.New("the database refused the commit")
	errNilFence         = ownership.Invalid("Fence", "nil", "must come from New", "check the error that New returned")
)
