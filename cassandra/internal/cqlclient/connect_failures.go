package cqlclient

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// connectFailures remembers why connections to nodes that are up have failed. gocql only logs that, and fails requests with
// ErrNoConnections whether the nodes are down, or refuse a rotated password or an expired certificate.
type connectFailures struct {
	user      gocql.ConnectObserver // may be nil
	onRefusal func(error)

	mu        sync.Mutex
	connected bool                      // a connection has succeeded
	latest    map[string]connectFailure // by address
}

// A connectFailure wraps ErrNoConnections and not its cause, because a retry succeeds once the password or certificate is valid.
type connectFailure struct {
	address  string
	cause    error
	refused  bool        // the login or TLS has failed, and cause has the remedy
	kind     refusalKind // if the node has refused an attempt to connect
	reported bool        // to onRefusal
}

func (f connectFailure) Error() string {
	return fmt.Sprintf("connecting to %s: %v", f.address, f.cause)
}

func (f connectFailure) Unwrap() error { return gocql.ErrNoConnections }

func (f connectFailure) Is(target error) bool {
	return target == cqlerror.ErrLoginAnswered && errors.Is(f.cause, target)
}

// Quoted implements [cqlerror.Quoting].
func (f connectFailure) Quoted() error { return f.cause }

// ObserveConnect implements [gocql.ConnectObserver].
func (f *connectFailures) ObserveConnect(attempt gocql.ObservedConnect) {
	if f.user != nil {
		f.user.ObserveConnect(attempt)
	}
	if refusal := f.record(cqldriver.Address(attempt.Host), attempt.Err); refusal != nil {
		f.onRefusal(refusal)
	}
}

// record stores the result of a connection attempt. It returns a node's refusal once, as soon as the session is in use. The other
// nodes would hide it until the last of them restarts.
//
// If the node first could not read system_auth and now refuses for another reason, such as a wrong password, record returns that
// refusal too. The first warning told the user to check the replicas, which would not correct a password.
func (f *connectFailures) record(address string, err error) (refusal error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.connected = f.connected || err == nil
	earlier := f.latest[address]
	explained := explainRefusal(err)
	switch {
	case err == nil, isDialFailure(err):
		delete(f.latest, address)
	case explained != nil:
		f.latest[address] = connectFailure{address: address, cause: explained, refused: true, kind: classifyRefusal(err), reported: f.connected}
		wasOutage := earlier.refused && cqlerror.IsAuthLookupFailure(earlier.cause.Error())
		outageEnded := wasOutage && !cqlerror.IsAuthLookupFailure(err.Error())
		if f.connected && (!earlier.reported || outageEnded) {
			return f.latest[address]
		}
	case !earlier.refused: // A node that refuses a certificate can reset the connection before the client has read why.
		f.latest[address] = connectFailure{address: address, cause: err}
	}
	return nil
}

// store records a failure that lasts until the next attempt to connect.
func (f *connectFailures) store(failure connectFailure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latest[failure.address] = failure
}

// isDialFailure does not unwrap err, because an AuthProvider can fail to dial its own server.
func isDialFailure(err error) bool {
	failed, ok := err.(*net.OpError)
	return ok && failed.Op == "dial"
}

// failureFor returns why no connection can serve a route, preferably a refusal. It returns nil if the nodes are down.
func (p *Policy) failureFor(r Route) (found error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures.mu.Lock()
	defer p.failures.mu.Unlock()
	for _, h := range p.hosts {
		failure, failed := p.failures.latest[cqldriver.Address(h)]
		if !failed || !p.eligible(h, r) {
			continue
		}
		if failure.refused {
			return failure
		}
		found = failure
	}
	return found
}
