package cassandra

import (
	"slices"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// mutation is a statement of a journal with its encoded values.
type mutation struct{ binder.Bound }

// size is an upper bound on the bytes that m adds to an entry, without its text.
func (m mutation) size() int {
	const lengthPrefix = 4
	return (3+len(m.Values))*lengthPrefix + m.Bytes()
}

// at returns the statement that applies m with a write timestamp.
func (m mutation) at(timestamp int64) cqlclient.Statement {
	return cqlclient.Statement{CQL: m.Timestamped, Args: slices.Insert(m.Args(), m.TimestampMarker, any(timestamp))}
}

// routingKey returns the partition key, or nil if the bound values do not identify one partition.
func (m mutation) routingKey() []byte {
	parts := make([]cqlclient.Raw, len(m.Key))
	for i, marker := range m.Key {
		parts[i] = m.Values[marker].Bytes
	}
	return cqlclient.RoutingKey(parts)
}
