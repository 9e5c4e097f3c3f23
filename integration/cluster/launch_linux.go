package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// launchFirst starts servers in the first way of the environment that this machine has. Chosen tells why those before it
// were passed over.
func launchFirst(start map[string]func() (*Cluster, error), say func(string, ...any)) (*Cluster, error) {
	order, err := ways()
	if err != nil {
		return nil, err
	}
	var missing []error
	for _, way := range order {
		c, err := start[way]()
		if errors.Is(err, ErrNoServer) {
			say("%v", err)
			missing = append(missing, err)
			continue
		}
		if c != nil && len(missing) > 0 {
			why := strings.TrimPrefix(errors.Join(missing...).Error(), ErrNoServer.Error()+": ")
			c.chosen += " (" + why + ")"
		}
		return c, err
	}
	return nil, errors.Join(missing...)
}

// bring starts what prepare returns, a server for each address of n, waits until the cluster is whole, and again after
// finish. When anything fails it closes the cluster.
func (c *Cluster) bring(ctx context.Context, what string, n *network, prepare func(context.Context) ([]server, error), finish func(context.Context) error, say func(string, ...any)) (*Cluster, error) {
	say("starting %s", c.chosen)
	ctx, cancel := limit(ctx)
	defer cancel()
	err := func() error {
		servers, err := prepare(ctx)
		if err != nil {
			return err
		}
		for i, s := range servers {
			c.nodes = append(c.nodes, &Node{cluster: c, name: nodeName(i, n.address(i)), address: n.address(i), server: s})
		}
		for _, node := range c.nodes {
			if err := node.server.start(); err != nil {
				return fmt.Errorf("%s: %w", node.name, err)
			}
		}
		if err := c.settle(ctx); err != nil {
			return err
		}
		if err := finish(ctx); err != nil {
			return err
		}
		return c.settle(ctx)
	}()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cluster: start %s: %w", what, err), c.Close())
	}
	say("ready")
	return c, nil
}
