package claimlog

import (
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// Unix microseconds stay below MaxBase until the year 2112, which leaves room for 2³² leader elections.
// Tokens stay below 2⁵³, so a float64 holds them exactly.
const (
	epochStep                 = 1 << 20
	MaxBase                   = 1 << 52
	maxToken  ownership.Token = 1<<53 - 1
)

// position is a record's leader epoch and offset.
type position struct {
	epoch  int32
	offset int64
}

// after reports whether p can follow q in one log: offsets grow, epochs never fall.
func (p position) after(q position) bool { return p.offset > q.offset && p.epoch >= q.epoch }

// tokenAt returns the token of a claim at p, given the highest base before it.
//
// Later claims have higher offsets. An unclean election can lower the offset, but it raises the leader
// epoch, whose step covers a million lost records. A recreated topic restarts both at 0, but gets a base
// above all earlier tokens.
func tokenAt(base int64, p position) (ownership.Token, error) {
	if base < 1 || p.epoch < 0 || p.offset < 0 {
		return 0, fmt.Errorf("no token at offset %d, leader epoch %d, base %d: the record has no leader epoch, or no base precedes it", p.offset, p.epoch, base)
	}
	// This cannot overflow: base ≤ 2⁵², epoch · 2²⁰ < 2⁵¹, and the offset is checked first.
	if t := ownership.Token(base) + ownership.Token(p.epoch)*epochStep; p.offset < int64(maxToken) {
		if t += ownership.Token(p.offset) + 1; t <= maxToken {
			return t, nil
		}
	}
	return 0, fmt.Errorf("no token is left at offset %d, leader epoch %d, base %d: it must be at most %d", p.offset, p.epoch, base, maxToken)
}
