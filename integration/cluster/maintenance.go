package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// A Change says how a node differs when [Node.Start] brings it back. The zero value changes nothing.
type Change struct {
	// NewAddress gives the node an address that no node has had. A KRaft controller keeps listening on its first address,
	// because the voters are static.
	NewAddress bool
	// Upgrade runs the version of the profile "current". It does not raise Kafka's feature levels.
	Upgrade bool
	// EmptyDisk deletes the node's data. A broker keeps its id. A Cassandra node replaces its former self with
	// replace_address_first_boot, which the other nodes refuse until they see it down.
	EmptyDisk bool
}

// An installer changes the servers of a running cluster.
type installer interface {
	// stop shuts node i down in an orderly way.
	stop(ctx context.Context, i int) error
	// install prepares node i, dead. The index after the last one adds a node.
	install(ctx context.Context, i int, change Change) (s server, address string, err error)
}

// mostNodes is the size of a cluster after AddNode.
const mostNodes = 4

// CanMaintain returns nil if [Node.Stop], [Node.Start] and [Cluster.AddNode] work, and otherwise says what they need.
// Heal does not undo their changes, so use them on a cluster of your own. No other method may run at the same time.
func (c *Cluster) CanMaintain() error {
	if c.installer == nil {
		return errors.New("cluster: maintenance needs three JVM processes that this process has started, without Auth, TLS, Relay or settings for single nodes")
	}
	return nil
}

// Stop shuts the node down as an operator does (SIGTERM), and returns when the process is gone. Its data stays. The limit
// is the end of ctx, or ten minutes.
func (n *Node) Stop(ctx context.Context) error {
	if err := n.cluster.CanMaintain(); err != nil {
		return err
	}
	ctx, cancel := limit(ctx)
	defer cancel()
	return n.fault("stop", func(server) error { return n.cluster.installer.stop(ctx, n.index()) })
}

// Start starts a dead node with a change, and returns when every node sees all others up. The limit is the end of ctx, or
// ten minutes.
func (n *Node) Start(ctx context.Context, change Change) error {
	if err := n.cluster.CanMaintain(); err != nil {
		return err
	}
	if state := n.State(); state != Dead {
		return fmt.Errorf("cluster: start %s: it is %s; stop or kill it first", n.name, state)
	}
	i := n.index()
	s, address, err := n.cluster.installer.install(ctx, i, change)
	if err != nil {
		return fmt.Errorf("cluster: start %s: %w", n.name, err)
	}
	n.server = s
	n.address = address
	n.name = nodeName(i, address)
	return n.join(ctx)
}

// AddNode starts a fourth node in the version of the first, and then waits as [Node.Start] does. A Cassandra node
// bootstraps, and so takes replicas from the others. A broker has no partitions, and is no controller.
func (c *Cluster) AddNode(ctx context.Context) error {
	if err := c.CanMaintain(); err != nil {
		return err
	}
	i := len(c.nodes)
	if i == mostNodes {
		return fmt.Errorf("cluster: add a node: the cluster already has %d", mostNodes)
	}
	s, address, err := c.installer.install(ctx, i, Change{})
	if err != nil {
		return fmt.Errorf("cluster: add a node: %w", err)
	}
	added := &Node{cluster: c, name: nodeName(i, address), address: address, server: s}
	c.nodes = append(c.nodes, added)
	return added.join(ctx)
}

// join starts the node's server, and waits until the cluster is whole.
func (n *Node) join(ctx context.Context) error {
	ctx, cancel := limit(ctx)
	defer cancel()
	return n.fault("start", func(s server) error {
		if err := s.start(); err != nil {
			return err
		}
		if err := n.settle(ctx); err != nil {
			return err
		}
		return n.cluster.settle(ctx)
	})
}

func (n *Node) index() int { return slices.Index(n.cluster.nodes, n) }
