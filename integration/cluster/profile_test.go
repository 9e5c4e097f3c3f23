package cluster

import (
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func resolvedVersions(t *testing.T, brokers Kafka, nodes Cassandra) profile {
	brokers, err := brokers.resolve()
	testutil.Must(t, err)
	nodes, err = nodes.resolve()
	testutil.Must(t, err)
	return profile{brokers.Version, nodes.Version, nodes.Paxos}
}

func TestProfileSelectsTheServers(t *testing.T) {
	for name, want := range map[string]profile{
		"":        {"4.4.0", "5.0.9", "v2"},
		"current": {"4.4.0", "5.0.9", "v2"},
		"older":   {"3.9.1", "4.1.10", "v1"},
	} {
		t.Setenv(profileVariable, name)
		if got := resolvedVersions(t, Kafka{}, Cassandra{}); got != want {
			t.Errorf("profile %q selects %v, want %v", name, got, want)
		}
	}
}

func TestProfileYieldsToATestsOwnVersions(t *testing.T) {
	t.Setenv(profileVariable, "older")
	want := profile{"4.1.1", "5.0.6", "v2"}
	got := resolvedVersions(t, Kafka{Version: want.kafka}, Cassandra{Version: want.cassandra, Paxos: want.paxos})
	if got != want {
		t.Errorf("the servers are %v, want %v", got, want)
	}
}

func TestProfileMustBeKnown(t *testing.T) {
	t.Setenv(profileVariable, "3.9")
	const want = `cluster: TENURE_PROFILE is "3.9": it must be current or older`
	_, kafkaErr := Kafka{}.resolve()
	_, cassandraErr := Cassandra{}.resolve()
	for _, err := range []error{kafkaErr, cassandraErr} {
		if err == nil || err.Error() != want {
			t.Errorf("the error is %v, want %s", err, want)
		}
	}
}
