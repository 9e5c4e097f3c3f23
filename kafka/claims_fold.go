package kafka

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// Bounds of a token's parts. Unix microseconds stay below maxBase until the year
// 2112; above it is room for 2³² elections. All tokens are below 2⁵³, so that a
// number of JavaScript, or a float64, holds them.
const (
	epochStep                 = 1 << 20
	maxBase                   = 1 << 52
	maxToken  ownership.Token = 1<<53 - 1
)

// MaxTokenFloor is the highest Config.TokenFloor.
const MaxTokenFloor ownership.Token = maxBase

// position is where a record stands: its offset, and the epoch of the leader that
// appended it.
type position struct {
	epoch  int32
	offset int64
}

// after reports whether p can follow q in one log: offsets grow, epochs never fall.
func (p position) after(q position) bool { return p.offset > q.offset && p.epoch >= q.epoch }

// tokenAt is the token of a claim at p, when base is the highest base before it.
//
// The claim's place in the log orders it: whoever claims later stands further on.
// After an unclean election the log may have lost its tail, and offsets start
// again lower; then the epoch has risen, and its step outruns up to a million lost
// records. A topic that is created anew starts again from offset and epoch 0; then
// the base is above all that came before.
func tokenAt(base int64, p position) (ownership.Token, error) {
	if base < 1 || p.epoch < 0 || p.offset < 0 {
		return 0, fmt.Errorf("no token at offset %d, leader epoch %d, base %d: the record tells no leader epoch, or no base comes before it", p.offset, p.epoch, base)
	}
	// No overflow: base ≤ 2⁵², epoch · 2²⁰ < 2⁵¹, and an offset is looked at first.
	if t := ownership.Token(base) + ownership.Token(p.epoch)*epochStep; p.offset < int64(maxToken) {
		if t += ownership.Token(p.offset) + 1; t <= maxToken {
			return t, nil
		}
	}
	return 0, fmt.Errorf("no token is left at offset %d, leader epoch %d, base %d: it must be at most %d", p.offset, p.epoch, base, maxToken)
}

// errRewritten: what is read does not follow what was read. The log was truncated
// or replaced under the reader.
var errRewritten = errors.New("the claims log was rewritten under its reader")

// fold is what the claims log means, as far as it was read: a pure function of the
// topic's id and the sequence of records. Every reader of the same log comes to the
// same result, and so does a reader of any compaction of it, for the claims that
// are left (TestCompactionChangesNothing).
type fold struct {
	topic string // id of the topic that is read
	base  int64  // highest base so far; 0: none yet
	group string // whose log it is: the first that was named
	last  position
	slots map[string]*slotState

	// Records that do not count, for operators: of no format, damaged, bases of
	// another topic, claims that came before any base.
	foreign, damaged, alien, baseless int
}

// slotState is what the log says of one slot.
type slotState struct {
	claim record // the last one
	token ownership.Token
	note  record // of the highest token that was noted; kind 0: none
}

func newFold(topic string) *fold {
	return &fold{topic: topic, last: position{epoch: -1, offset: -1}, slots: map[string]*slotState{}}
}

// change is what one record changed.
type change struct {
	record
	at     position
	grant  ownership.Token // of a claim; 0: it grants nothing
	raised bool            // by a base: tokens below it are not good any more
}

// add reads the next record. An error ends the reading: errRewritten, a newer
// format, or no token left. Records that do not count are no errors.
func (f *fold) add(at position, key, value []byte) (change, error) {
	if !at.after(f.last) {
		return change{}, fmt.Errorf("%w: offset %d of leader epoch %d came after offset %d of leader epoch %d",
			errRewritten, at.offset, at.epoch, f.last.offset, f.last.epoch)
	}
	r, err := decode(key, value)
	if err != nil {
		return change{}, fmt.Errorf("offset %d: %w", at.offset, err)
	}
	f.last = at
	c := change{record: r, at: at}
	switch r.kind {
	case kindForeign:
		f.foreign++
	case kindDamaged:
		f.damaged++
	case kindClaim:
		if f.base == 0 {
			f.baseless++
			break
		}
		if c.grant, err = tokenAt(f.base, at); err != nil {
			return change{}, err
		}
		s := f.slot(r.slot)
		s.claim, s.token = r, c.grant
	case kindNote:
		// A note of a lower token is late: its tenure ended long ago. One of the same
		// token, of another attempt, is nobody's.
		if s := f.slot(r.slot); r.token > s.note.token || r.token == s.note.token && r.attempt == s.note.attempt && s.note.held {
			s.note = r
		}
	case kindBase:
		switch {
		case r.topic != f.topic:
			f.alien++ // copied here with the log of another topic, by a mirror or a restore
		case r.base > f.base:
			c.raised = f.base > 0
			f.base = r.base
		}
	case kindGroup:
		if r.topic == f.topic && f.group == "" {
			f.group = r.group
		}
	}
	return c, nil
}

// slot returns the state of a slot, made when it is first heard of.
func (f *fold) slot(name string) *slotState {
	s := f.slots[name]
	if s == nil {
		s = &slotState{}
		f.slots[name] = s
	}
	return s
}

// outruns reports whether every claim after what was read is sure of a token above
// t, wherever it lands.
func (f *fold) outruns(t ownership.Token) bool {
	if f.base == 0 {
		return false
	}
	next, err := tokenAt(f.base, position{epoch: max(0, f.last.epoch), offset: f.last.offset + 1})
	return err == nil && next > t
}

// holder returns the holder of a resource in a slot: the tenure with the highest token, unless it has
// ended. A newer tenure of the whole slot covers a name that is not held by the same process.
func (f *fold) holder(slot, resource string) ownership.Holder {
	own, whole := cmp.Or(f.slots[resource], &slotState{}), cmp.Or(f.slots[slot], &slotState{})
	status := own.note
	if !whole.note.isSummary() && whole.note.token > status.token && !(status.held && status.owner == whole.note.owner) {
		status = whole.note
	}
	h := ownership.Holder{Resource: resource, Fence: max(own.token, status.token)}
	if status.held {
		h.Owner, h.Token = ownership.ParseOwner(status.owner), status.token
	}
	return h
}
