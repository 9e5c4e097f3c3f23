//go:build linux

package maintenance

import (
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
)

// The proxy outage shares the servers, because starting them takes most of the time. After it, the same processes run through
// all procedures, so each procedure meets what the earlier ones left in the drivers' caches.
func TestOwnersOutlastOutagesAndMaintenance(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		servers := startServers(t, cluster.Cassandra{}.Start)
		t.Run("proxy outage", func(t *testing.T) { testCassandraProxyOutage(t, servers) })
		o := newOperator(t, cassandraBackend{}, servers)
		o.perform(t, "new addresses", o.restartOntoNewAddresses)
		o.perform(t, "replacement", o.replaceNode)
		o.perform(t, "bootstrap", o.addNode)
		o.passLeadership(t)
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		servers := startServers(t, cluster.Kafka{}.Start)
		t.Run("proxy outage", func(t *testing.T) { testKafkaProxyOutage(t, servers) })
		o := newOperator(t, kafkaBackend{}, servers)
		o.perform(t, "new addresses", o.restartOntoNewAddresses)
		o.perform(t, "replacement", o.replaceNode)
		o.perform(t, "reassignment", func(t *testing.T) {
			o.addNode(t)
			reassignPartitions(t, o.servers.Addresses())
			o.checkService(t, "after the reassignment")
		})
		o.passLeadership(t)
	})
}

func TestOwnersOutlastRollingUpgrade(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("cassandra", func(t *testing.T) {
		t.Parallel()
		servers := startServers(t, cluster.Cassandra{Version: "4.1.10"}.Start)
		o := newOperator(t, cassandraBackend{}, servers)
		o.perform(t, "nodes", o.upgrade)
		o.passLeadership(t)
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		servers := startServers(t, cluster.Kafka{Version: "3.9.1"}.Start)
		o := newOperator(t, kafkaBackend{}, servers)
		o.perform(t, "brokers", o.upgrade)
		o.perform(t, "feature levels", func(t *testing.T) {
			finalizeUpgrade(t, o.servers.Addresses())
			o.checkService(t, "after the feature levels were raised")
		})
		o.passLeadership(t)
	})
}
