package sysschema

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// ErrMixedVersions means that the nodes cannot agree on the schema, because they run different major versions.
var ErrMixedVersions = errors.New("the cluster has mixed server versions")

// nodeSchema holds columns of system.local or system.peers.
type nodeSchema struct {
	address, release string
	version          *cqlclient.UUID
	tokens           []string
}

func (n *nodeSchema) destinations() map[string]any {
	return map[string]any{"peer": &n.address, "release_version": &n.release, "schema_version": &n.version, "tokens": &n.tokens}
}

// CheckAgreement makes one attempt to confirm that all nodes have the same schema version. A node that is down counts with its last
// version. Unlike the driver's own wait, a later attempt avoids a node that has not responded. The error gives the cause and the remedy.
func (a Reader) CheckAgreement(ctx context.Context) error {
	attempt, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	err := a.compareSchemas(attempt)
	switch {
	case err == nil, errors.Is(err, cqlclient.ErrNoAgreement), errors.Is(err, ErrMixedVersions):
		return err
	case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
		err = a.noAnswer()
	}
	return fmt.Errorf("the nodes' schema versions cannot be read: %w", cqlclient.Explain(err))
}

func (a Reader) compareSchemas(ctx context.Context) error {
	local, err := cqlclient.Read(ctx, a.Client, cqlclient.Route{Local: true}, cqlclient.One, (*nodeSchema).destinations,
		cqlclient.Statement{CQL: "SELECT schema_version, release_version FROM system.local WHERE key = 'local'"})
	if err != nil {
		return err
	}
	if len(local.Rows) == 0 {
		return errors.New("system.local is empty")
	}
	peers, err := cqlclient.Read(ctx, a.Client, cqlclient.Route{Host: local.Host, Local: true}, cqlclient.One, (*nodeSchema).destinations,
		cqlclient.Statement{CQL: "SELECT schema_version, tokens, peer, release_version FROM system.peers"})
	if err != nil {
		return err
	}
	return disagreement(local.Rows[0], peers.Rows)
}

// disagreement explains why the peers have other schema versions than the coordinator. It returns nil if they do not.
func disagreement(coordinator nodeSchema, peers []nodeSchema) (err error) {
	for _, peer := range peers {
		member := peer.version != nil && len(peer.tokens) > 0 // A removed node can leave an incomplete row.
		switch {
		case !member || *peer.version == cqlclient.OrZero(coordinator.version):
		case peer.release != "" && ParseVersion(peer.release) != ParseVersion(coordinator.release):
			return fmt.Errorf("%w: node %s runs %s and the coordinator runs %s, so their schemas differ; try again when all nodes are upgraded",
				ErrMixedVersions, peer.address, peer.release, coordinator.release)
		case err == nil:
			err = fmt.Errorf("%w: node %s differs from the coordinator; try again when all nodes are up and nodetool describecluster shows one version",
				cqlclient.ErrNoAgreement, peer.address)
		}
	}
	return err
}

// AllNodesHave reports whether every node of the cluster responds, and has a table under this id.
func (a Reader) AllNodesHave(ctx context.Context, keyspace, table string, id cqlclient.UUID) bool {
	nodes, err := a.ReadNodes(ctx)
	if err != nil {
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
