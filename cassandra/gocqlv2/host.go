package gocqlv2

import (
	"fmt"
	"net"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

// convertHost describes a node for a callback of driver v2.
//
// The driver's only public constructor that takes a data centre reads a row of system.peers. It derives ConnectAddress from
// rpc_address, so RPCAddress of the result is the address after translation.
func convertHost(host *gocql.HostInfo) (*v2.HostInfo, error) {
	address, _, err := net.SplitHostPort(host.ConnectAddressAndPort()) // ConnectAddress panics if there is none
	if err != nil {
		return nil, fmt.Errorf("describing a node for driver v2: %w", err)
	}
	version := host.Version()
	row := map[string]any{
		"rpc_address":       net.ParseIP(address),
		"native_port":       host.Port(),
		"peer":              host.Peer(),
		"broadcast_address": host.BroadcastAddress(),
		"listen_address":    host.ListenAddress(),
		"preferred_ip":      host.PreferredIP(),
		"data_center":       host.DataCenter(),
		"rack":              host.Rack(),
		"cluster_name":      host.ClusterName(),
		"partitioner":       host.Partitioner(),
		"tokens":            host.Tokens(),
		"release_version":   fmt.Sprintf("%d.%d.%d", version.Major, version.Minor, version.Patch),
		"dse_version":       host.DSEVersion(),
		"workload":          host.WorkLoad(),
		"graph":             host.Graph(),
	}
	if id := host.HostID(); id != "" { // a contact point has none yet
		row["host_id"] = id
	}
	converted, err := v2.NewTestHostInfoFromRow(row)
	if err != nil {
		return nil, fmt.Errorf("describing node %s for driver v2: %w", address, err)
	}
	return converted, nil
}
