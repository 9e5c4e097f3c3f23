package cluster

import (
	"cmp"
	"fmt"
	"os"
	"strings"
)

// profileVariable selects the servers of every test that names no version itself.
const profileVariable = "TENURE_PROFILE"

const defaultProfile = "current"

// A profile holds the defaults of [Kafka.Version], [Cassandra.Version] and [Cassandra.Paxos].
type profile struct{ kafka, cassandra, paxos string }

var profiles = map[string]profile{
	defaultProfile: {kafka: "4.4.0", cassandra: "5.0.9", paxos: "v2"},
	"older":        {kafka: "3.9.1", cassandra: "4.1.10", paxos: "v1"},
}

func selectedProfile() (profile, error) {
	name := cmp.Or(os.Getenv(profileVariable), defaultProfile)
	selected, ok := profiles[name]
	if !ok {
		return profile{}, fmt.Errorf("cluster: %s is %q: it must be current or older", profileVariable, name)
	}
	return selected, nil
}

// OnKafka3 reports whether the profile selects Kafka 3, which has neither the KIP-848 group protocol nor transactions of version 2.
func OnKafka3() bool { return strings.HasPrefix(commonKafka.Version, "3.") }

// OnOneNode reports whether TENURE_TEST_NODES reduces the default clusters to one node.
func OnOneNode() bool { return os.Getenv("TENURE_TEST_NODES") == "1" }

// defaultNodes is the size of a cluster whose description names none.
func defaultNodes() int {
	if OnOneNode() {
		return 1
	}
	return 3
}
