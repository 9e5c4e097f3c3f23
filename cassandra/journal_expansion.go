package cassandra

import (
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// A small statement can be large for the server; see binder.Expansion. The dry run does not find that out, because the server checks
// the size of a mutation only when it has built all of them. Three rules keep such a statement from blocking its journal:
//
//  1. A statement that exceeds the server's limit in one partition is refused before the commit.
//  2. So is an entry that the coordinator could not be expected to hold in memory for its dry run.
//  3. A statement over very many rows is applied in parts, because the server would time out on the whole at every attempt.
//     A part that still times out is halved.

// Limits on binder.Expansion.Load.
const (
	maxEntryLoad   = 256 << 20
	maxRequestLoad = 4 << 20
	maxSharedLoad  = 256 << 10 // A larger statement shares no request, and waits for room as a request of that size does.
)

// checkExpansion applies rules 1 and 2 to a statement. entryLoad includes it.
func (j *Journal) checkExpansion(statement binder.Expansion, entryLoad int) error {
	const remedy = "the server repeats the values for each row that IN selects, so use shorter lists or smaller values"
	if limit := j.log.cfg.MaxWriteBytes; statement.PartitionBytes > limit {
		return cqlvalue.DataError(ownership.Invalid("size of the statement in one partition", fmt.Sprintf("about %d bytes", statement.PartitionBytes),
			fmt.Sprintf("must be at most %d, to fit into the server's max_mutation_size", limit), remedy))
	}
	if entryLoad > maxEntryLoad {
		return cqlvalue.DataError(ownership.Invalid("size of the write on the server", fmt.Sprintf("at least %d MiB", entryLoad>>20),
			fmt.Sprintf("must be at most %d MiB", maxEntryLoad>>20), remedy+", or split the write"))
	}
	return nil
}

// addLarge appends a request for each part of a mutation. The parts have one timestamp, so together they equal the whole.
func (e *pendingEntry) addLarge(m mutation, timestamp int64) {
	parts, load := []cqlclient.Statement{m.at(timestamp)}, m.Expansion.Load
	for load > maxRequestLoad {
		var halves []cqlclient.Statement
		for _, part := range parts {
			halves = append(halves, binder.Halve(part)...)
		}
		if len(halves) == len(parts) {
			break
		}
		parts, load = halves, load/2
	}
	for i := range parts {
		key := m.routingKey()
		if key == nil { // Any key spreads the requests over the coordinators.
			key = fmt.Append(nil, timestamp, i)
		}
		route := cqlclient.Route{Keyspace: m.Target.Keyspace, Key: key}
		e.requests = append(e.requests, &applyRequest{route: route, stmts: parts[i : i+1], load: load})
	}
}
