package cqlclient

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/gocql/gocql"
)

// Route tells the host policy where a request belongs. gocql would find out by preparing the statement on an
// arbitrary node, which may be frozen.
type Route struct {
	Keyspace    string
	Key         []byte // see RoutingKey; nil for any partition
	Host        string // id of the required coordinator; empty for any
	Local       bool   // the node answers alone, so a success does not show that it can reach other nodes
	Direct      bool   // the result is attributed to Host, so no other node may answer through a proxy
	identifying bool   // the request reads the identity of that host
	// ColumnsExist is set if the statement names only columns that are known to exist. A node that lacks one has missed
	// a schema change, and is avoided.
	ColumnsExist bool
	// changesSchema is set for DDL, which avoids only unavailable hosts. Other errors differ between processes, and are
	// common while a node creates a table.
	changesSchema bool
	// Probe is a cheap read of one partition. If the request is slow, the policy sends that read to compare the speed of
	// coordinators. It is nil for requests that should start no comparison, such as those of a start.
	Probe *Statement
	// unreported is set for such a read, and for any other request whose result must not change the host's record.
	unreported bool
	// Repeats is set for a request that its sender repeats without cancelling it.
	Repeats *Repeats
}

// requestState travels in a request's context. The policy records its choice of host there.
type requestState struct {
	route Route
	// userExecuted is set if the user executes the query, so that only gocql can report the result.
	userExecuted bool

	mu       sync.Mutex
	policy   *Policy
	host     string // id of the last coordinator picked; empty if there was none
	pickedAt time.Time
}

type requestKey struct{}

// requestOf returns nil for a query that did not come from this package.
func requestOf(ctx context.Context) *requestState {
	t, _ := ctx.Value(requestKey{}).(*requestState)
	return t
}

func (t *requestState) setHost(p *Policy, host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.policy, t.host, t.pickedAt = p, host, p.now()
}

// withConnectFailure replaces ErrNoConnections by its cause, if a node is up.
func (t *requestState) withConnectFailure(err error) error {
	t.mu.Lock()
	p := t.policy
	t.mu.Unlock()
	if p == nil || !errors.Is(err, gocql.ErrNoConnections) {
		return err
	}
	return cmp.Or(p.failureFor(t.route), err)
}

// RoutingKey encodes the values of a partition key as the server hashes them.
func RoutingKey(parts []Raw) (key []byte) {
	if len(parts) == 1 {
		return parts[0]
	}
	for _, b := range parts {
		key = binary.BigEndian.AppendUint16(key, uint16(len(b)))
		key = append(append(key, b...), 0)
	}
	return key
}
