// Package cqldriver hides the differences between gocql and ScyllaDB's fork of it.
//
// A replace directive gives the fork the import path of gocql, for the whole program. So Tenure may name only what all versions
// export, and finds the rest at run time. The differences between their errors are in package cqlerror.
package cqldriver

import (
	"net"
	"reflect"
	"time"

	"github.com/gocql/gocql"
)

// Traits describes behaviour that no setting controls.
type Traits struct {
	// Defaults is the configuration of gocql.NewCluster.
	Defaults *gocql.ClusterConfig
	// Heartbeat is the interval between the driver's own requests on a connection.
	Heartbeat time.Duration
	// TokenAware is set if the host policy is token-aware by default.
	TokenAware bool
	// NeedsHostLookup is set if DisableInitialHostLookup gives all contact points the empty host id. The session then keeps only
	// the last one, and has no failover.
	NeedsHostLookup bool
	// ConvictsEarly is set if one failed attempt of the control connection marks a host as down, and closes its working connections.
	ConvictsEarly bool
	// Unsupported is not nil if the driver lacks a private field that this package reads. No session may be configured then.
	Unsupported error
}

// Detect describes the driver that the program was built with. It recognizes a version by the methods of HostInfo, because the
// build information has no version for a replacement by a folder.
func Detect() Traits {
	t := Traits{
		Defaults:        gocql.NewCluster(),
		Heartbeat:       5 * time.Second,
		TokenAware:      !hostImplements[namedHost](),                      // The fork, from v1.15.
		NeedsHostLookup: !hostImplements[interface{ SetHostID(string) }](), // The fork, from v1.17.1.
		Unsupported:     checkPrivateFields(reflect.TypeFor[gocql.Session](), reflect.TypeFor[gocql.Query]()),
	}
	if hostImplements[interface{ UntranslatedConnectAddress() net.IP }]() { // Any version of the fork.
		t.Heartbeat = 30 * time.Second
		t.ConvictsEarly = true
	}
	return t
}

func hostImplements[I any]() bool {
	_, ok := any(new(gocql.HostInfo)).(I)
	return ok
}

// DefaultPolicy returns the host policy of a session that sets none.
func (t Traits) DefaultPolicy() gocql.HostSelectionPolicy {
	if t.TokenAware {
		return gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
	}
	return gocql.RoundRobinHostPolicy()
}

// IsDefaultLogger reports whether a configuration's logger was not set by the user. The fork's NewCluster sets one.
func (t Traits) IsDefaultLogger(logger gocql.StdLogger) bool {
	return logger == nil || reflect.TypeOf(logger) == reflect.TypeOf(t.Defaults.Logger)
}
