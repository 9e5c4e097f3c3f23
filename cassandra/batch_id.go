package cassandra

import (
	"encoding/binary"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership/lease"
)

// A batch id is a UUID that starts with the tag of its writer's tenure, and ends with the low 32 bits of that writer's token. The
// 58 bits that a UUID has left are random.
//
// A takeover with a higher token leaves the previous owner's id in the fence. So a tag counts only if the id ends with the fence's token,
// which also excludes an id that is all random.

func (w *Writer) newBatchID() cqlclient.UUID {
	id := cqlclient.UUID(lease.NewID())
	binary.BigEndian.PutUint32(id[:4], uint32(w.identity.Tag()))
	binary.BigEndian.PutUint32(id[12:], uint32(w.stamp.Token))
	return id
}

// tag returns the tag of the tenure that has sent the last batch under the fence's token, or 0.
func (c fenceState) tag() writeguard.Tag {
	id := cqlclient.OrZero(c.batch)
	if binary.BigEndian.Uint32(id[12:]) != uint32(c.token()) {
		return 0
	}
	return writeguard.Tag(binary.BigEndian.Uint32(id[:4]))
}
