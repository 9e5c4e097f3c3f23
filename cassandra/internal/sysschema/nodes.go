package sysschema

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/scylladb/gocqlx/v2/qb"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Node is a row of system.local or system.peers.
type Node struct{ ID, Address, DataCenter, Version string }

// nodeRow holds the columns of system.local and system.peers.
type nodeRow struct {
	id            *cqlclient.UUID
	dc, release   *string
	address, peer *string
}

func (r *nodeRow) destinations() map[string]any {
	return map[string]any{"host_id": &r.id, "data_center": &r.dc, "release_version": &r.release, "broadcast_address": &r.address, "peer": &r.peer}
}

// ReadNodes lists the nodes by address. It merges system.peers and system.local, which different nodes may answer.
func (a Reader) ReadNodes(ctx context.Context) ([]Node, error) {
	byID := map[string]Node{}
	add := func(table string, columns ...string) error {
		res, err := Read(ctx, a, cqlclient.Route{}, cqlclient.One, (*nodeRow).destinations, cqlclient.Build(qb.Select(table).Columns(columns...)).Bind(nil))
		if err != nil {
			return fmt.Errorf("listing the nodes: %w", err)
		}
		for _, r := range res.Rows {
			if r.id == nil || r.release == nil {
				continue // the peer's row is incomplete
			}
			address := cqlclient.OrZero(r.address)
			if address == "" {
				address = cqlclient.OrZero(r.peer)
			}
			byID[r.id.String()] = Node{ID: r.id.String(), Address: address, DataCenter: cqlclient.OrZero(r.dc), Version: *r.release}
		}
		return nil
	}
	if err := add("system.peers", "host_id", "data_center", "release_version", "peer"); err != nil {
		return nil, err
	}
	peers := len(byID)
	for i := 0; i < cqlclient.Attempts*(peers+1) && len(byID) <= peers; i++ { // until the node that listed the peers answers
		if err := add("system.local", "host_id", "data_center", "release_version", "broadcast_address"); err != nil {
			return nil, err
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(x, y Node) int { return strings.Compare(x.Address, y.Address) }), nil
}

// Version is a server's major and minor release.
type Version struct{ Major, Minor int }

func ParseVersion(s string) Version {
	parts := strings.SplitN(s, ".", 3)
	var v Version
	v.Major, _ = strconv.Atoi(parts[0])
	if len(parts) > 1 {
		v.Minor, _ = strconv.Atoi(parts[1])
	}
	return v
}

func (v Version) AtLeast(major, minor int) bool {
	return v.Major > major || v.Major == major && v.Minor >= minor
}
