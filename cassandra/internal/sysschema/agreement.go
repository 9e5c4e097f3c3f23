package sysschema

import (
	"context"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

type peerSchema struct {
	version *cqlclient.UUID
	tokens  []string
}

func (p *peerSchema) destinations() map[string]any {
	return map[string]any{"schema_version": &p.version, "tokens": &p.tokens}
}

// CheckAgreement makes one attempt to confirm that all nodes have the same schema version. A node that is down counts with its last
// version. Unlike the driver's own wait, a later attempt avoids a node that has not responded.
func (a Reader) CheckAgreement(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	version, host, err := a.SchemaVersion(ctx, cqlclient.Route{})
	if err != nil {
		return err
	}
	peers, err := cqlclient.Read(ctx, a.Client, cqlclient.Route{Host: host, Local: true}, cqlclient.One, (*peerSchema).destinations,
		cqlclient.Statement{CQL: "SELECT schema_version, tokens FROM system.peers"})
	if err != nil {
		return err
	}
	if peers.Host != host { // Without the host policy, only the driver can send two requests to one node.
		return a.AwaitSchema(ctx)
	}
	for _, peer := range peers.Rows {
		member := peer.version != nil && len(peer.tokens) > 0 // A removed node can leave an incomplete row.
		if member && *peer.version != version {
			return cqlclient.ErrNoAgreement
		}
	}
	return nil
}

// AllNodesHave reports whether every node of the cluster responds, and has a table under this id.
func (a Reader) AllNodesHave(ctx context.Context, keyspace, table string, id cqlclient.UUID) bool {
	nodes, err := a.ReadNodes(ctx)
	if err != nil || a.Policy(ctx) == nil {
		return false
	}
	for _, node := range nodes {
		attempt, cancel := context.WithTimeout(ctx, a.Timeout)
		known, err := a.TableID(attempt, cqlclient.Route{Host: node.ID, Local: true, Direct: true}, keyspace, table)
		cancel()
		if err != nil || known != id {
			return false
		}
	}
	return true
}
