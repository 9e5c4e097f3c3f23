package cqlclient

import (
	"errors"
	"fmt"
	"net"
	"strings"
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
	refused  bool // the login or TLS has failed, and cause has the remedy
	reported bool // to onRefusal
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
		f.latest[address] = connectFailure{address: address, cause: explained, refused: true, reported: f.connected}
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

// explainRefusal adds a remedy to an error of a login or of TLS, and returns nil for any other. gocql flattens them to text.
func explainRefusal(err error) error {
	if err == nil {
		return nil
	}
	text := strings.ToLower(err.Error())
	switch {
	case strings.Contains(err.Error(), badTLSFiles), strings.Contains(text, "failed to initialize ssl configuration"):
		return fmt.Errorf("%w; check CaPath, CertPath and KeyPath, which must name PEM files", err)
	case cqlerror.IsAuthLookupFailure(err.Error()):
		return explainAuthOutage(err)
	case strings.Contains(text, "provided username") || strings.Contains(text, "credential") || strings.Contains(text, "authentication"),
		strings.Contains(text, "is not permitted to log in"):
		return answeredLogin("the login failed", err, "check the user and password of the cluster's Authenticator")
	case strings.Contains(text, "authenticator"):
		return answeredLogin("the login failed", err, "check that the cluster's Authenticator suits the server's")
	case strings.Contains(text, "x509: certificate has expired"):
		return fmt.Errorf("the TLS handshake failed: %w; renew the node's certificate, or correct this machine's clock", err)
	case strings.Contains(text, "remote error: tls: ") && strings.Contains(text, "certificate"):
		return fmt.Errorf("the TLS handshake failed: %w; the node needs a client certificate that it trusts and that has not expired", err)
	case strings.Contains(text, "tls: ") || strings.Contains(text, "x509: "):
		return fmt.Errorf("the TLS handshake failed: %w; check the CA, the server's name and the client's certificate", err)
	}
	return nil
}
