// Package setting reads the test settings of programs that are also built against a release, whose packages may lack them.
package setting

import (
	"os"
	"reflect"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// SessionFileVariable has the path of a program's session file.
const SessionFileVariable = "TENURE_TEST_SESSION_FILE"

// SessionFile copies SessionFileVariable into cfg. It panics if the variable is set and the library has no such field.
func SessionFile[Config cassandra.Config | kafka.Config](cfg *Config) {
	if path := os.Getenv(SessionFileVariable); path != "" {
		reflect.ValueOf(cfg).Elem().FieldByName("SessionFile").SetString(path)
	}
}

// LongLeaseVariable is set for a program that no test kills or freezes.
const LongLeaseVariable = "TENURE_TEST_LONG_LEASE"

// Timing returns a lease with this TTL. With LongLeaseVariable, it returns one that outlasts a stall of the machine.
func Timing(ttl time.Duration) ownership.Timing {
	if os.Getenv(LongLeaseVariable) != "" {
		return ownership.Timing{TTL: time.Minute, RenewEvery: time.Second}
	}
	return ownership.Timing{TTL: ttl}
}

// OnOneNode reports whether the test clusters have a single node. Released versions of package cluster have no such function.
func OnOneNode() bool { return os.Getenv("TENURE_TEST_NODES") == "1" }

// Replicas returns kafka.Config.Replicas for the test clusters. The first releases do not lower it for a single broker.
func Replicas() int {
	if OnOneNode() {
		return 1
	}
	return 3
}
