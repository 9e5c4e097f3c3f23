package gocqlv2

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// ClusterConfig converts a configuration of driver v2 for cassandra.Open or cassandra.Connect. It does not change cluster, which the
// service can use for its own session before or afterwards. The result contains a host policy, so use it for one
// session only.
//
// The error matches [ownership.ErrInvalid], and names every setting that cannot be converted. That includes a non-zero field
// that a later driver has added. Clear such a setting in a copy of cluster, and set its counterpart in the result if needed.
//
// As with a configuration of gocql, the host policy, the retry policy and the consistency levels apply only to queries that the
// caller makes directly on the session. Serial and DataCenter of cassandra.Config keep Tenure's requests in one data centre.
//
// Sessions cannot share the result, so convert the configuration again for each one.
func ClusterConfig(cluster *v2.ClusterConfig) (*gocql.ClusterConfig, error) {
	converted, err := convertConfig(cluster)
	if err != nil {
		return nil, fmt.Errorf("gocqlv2.ClusterConfig: %w", err)
	}
	return converted, nil
}

func convertConfig(from *v2.ClusterConfig) (*gocql.ClusterConfig, error) {
	if from == nil {
		return nil, ownership.Invalid("cluster", "nil", "must not be nil", "make one with v2.NewCluster")
	}
	to := gocql.NewCluster()
	copySettings(from, to)
	adaptCallbacks(from, to)
	adaptAuthentication(from, to)
	adaptObservers(from, to)
	err := errors.Join(
		refuseFields("", reflect.ValueOf(from).Elem()),
		refuseValues(from),
		refuseChangedErrors(detailedTypes),
		convertTransport(from, to),
		convertHostPolicy(from, to),
	)
	return to, errors.Join(err, refuseHiddenPort(to))
}

// copySettings copies the settings that mean the same in both drivers.
func copySettings(from *v2.ClusterConfig, to *gocql.ClusterConfig) {
	to.Hosts = slices.Clone(from.Hosts)
	to.Port = from.Port
	to.Keyspace = from.Keyspace
	to.CQLVersion = from.CQLVersion
	to.ProtoVersion = from.ProtoVersion
	to.NumConns = from.NumConns

	to.Timeout = from.Timeout
	to.ConnectTimeout = from.ConnectTimeout
	to.WriteTimeout = from.WriteTimeout
	to.SocketKeepalive = from.SocketKeepalive
	to.ReconnectInterval = from.ReconnectInterval
	to.MaxWaitSchemaAgreement = from.MaxWaitSchemaAgreement
	to.WriteCoalesceWaitTime = from.WriteCoalesceWaitTime

	to.Consistency = gocql.Consistency(from.Consistency)
	to.SerialConsistency = gocql.SerialConsistency(from.SerialConsistency)
	to.PageSize = from.PageSize
	to.DefaultTimestamp = from.DefaultTimestamp
	to.DefaultIdempotence = from.DefaultIdempotence
	to.DisableSkipMetadata = from.DisableSkipMetadata
	to.MaxPreparedStmts = from.MaxPreparedStmts
	to.MaxRoutingKeyInfo = from.MaxRoutingKeyInfo

	to.AddressTranslator = from.AddressTranslator
	to.IgnorePeerAddr = from.IgnorePeerAddr
	to.DisableInitialHostLookup = from.DisableInitialHostLookup
	to.Events.DisableNodeStatusEvents = from.Events.DisableNodeStatusEvents
	to.Events.DisableTopologyEvents = from.Events.DisableTopologyEvents
	to.Events.DisableSchemaEvents = from.Events.DisableSchemaEvents
	if from.ReconnectionPolicy != nil {
		to.ReconnectionPolicy = from.ReconnectionPolicy
	}
}
