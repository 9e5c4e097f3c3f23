package cassandra

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Ordering generates write timestamps from a token and a sequence number, so that a plain write by an old owner
// loses to a newer owner's write of the same cell. It is cheaper than a [Fence], but it is not a fence and rejects
// nothing:
//
//   - A late write to a cell that the new owner has not written is kept, so read-modify-write is unsafe.
//   - A stale owner sees its writes succeed.
//   - Data read after a takeover can still change.
//
// Every write and delete on the table must use these timestamps, which rules out conditional writes and counters.
// The table must be new and cannot return to ordinary timestamps, because either kind can hide the other. A delete
// hides late writes only until its tombstone is purged (gc_grace_seconds).
//
// An Ordering is safe for concurrent use. Create only one per tenure, or timestamps will repeat.
type Ordering struct {
	base int64
	max  int64
	seq  atomic.Int64
}

// ErrOrderExhausted means that a token's sequence numbers are used up. Acquire the resource again.
var ErrOrderExhausted = errors.New("no timestamp is left under this token")

// NewOrdering returns an Ordering that uses the low bits of each timestamp for the sequence number, and the other
// bits for the token. All writers of a table must always use the same value. With this package's tokens, 40
// allows 8 million tokens of a trillion writes each. Tokens from package kafka need 53 bits, which leaves 10.
func NewOrdering(stamp fence.Stamp, bits int) (*Ordering, error) {
	errs := []error{stamp.Validate()}
	if bits < 1 || bits > 62 {
		errs = append(errs, ownership.Invalid("bits", bits, "must be from 1 to 62", "use 10 for Kafka tokens or 40 for Cassandra tokens"))
	} else if int64(stamp.Token) > math.MaxInt64>>bits {
		errs = append(errs, ownership.Invalid("Stamp.Token", stamp.Token, fmt.Sprintf("must fit into %d bits when the sequence uses %d", 63-bits, bits), "choose fewer bits, for a new table"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("cassandra.NewOrdering: %w", err)
	}
	return &Ordering{base: int64(stamp.Token) << bits, max: 1<<bits - 1}, nil
}

// Next returns a strictly increasing timestamp for gocql's WithTimestamp. A retried write must keep its timestamp.
func (o *Ordering) Next() (int64, error) {
	for {
		n := o.seq.Load()
		if n > o.max {
			return 0, ErrOrderExhausted
		}
		if o.seq.CompareAndSwap(n, n+1) {
			return o.base | n, nil
		}
	}
}
