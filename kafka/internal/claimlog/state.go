package claimlog

import (
	"cmp"
	"errors"
	"fmt"
	"unique"

	"github.com/tenure-go/tenure/ownership"
)

// errRewritten means that the log was truncated or replaced while it was being read.
var errRewritten = errors.New("the claims log was truncated or replaced")

// logState is a pure function of the topic id and the records read so far. Every reader computes the same
// tokens, before and after compaction.
type logState struct {
	topic     string // The topic id.
	base      int64  // The highest base so far, or 0.
	group     string // The first group that the log names.
	last      position
	resources map[string]*resourceState

	queueReady bool // The queue mode has started.
}

// resourceState is what the log says about one resource.
type resourceState struct {
	claim   lastClaim
	status  lastStatus // The status record with the highest token, if any.
	member  string     // The member id that claimed that token, unless compaction removed the claim.
	offset  int64      // The offset of status.
	address address
	revoked ownership.Token // The highest token that a revocation has named.
}

// lastStatus has the fields of a status record. A whole Record would double the memory of each resource.
type lastStatus struct {
	Attempt, Owner string
	Token          ownership.Token
	Held           bool
}

func (s lastStatus) isSummary() bool { return s.Attempt == summaryAttempt }

func (s lastStatus) record(resource string) Record {
	return Record{Kind: KindStatus, Resource: resource, Attempt: s.Attempt, Owner: s.Owner, Token: s.Token, Held: s.Held}
}

type lastClaim struct {
	token         ownership.Token
	owner, member string
	ended         ownership.Token // Of the claim before it, if that tenure had ended by then.
	writtenMilli  int64
}

type address struct {
	token ownership.Token
	value string
}

// Holding is a resource's holder, with what an observer needs to judge whether it is alive.
type Holding struct {
	ownership.Holder
	Member  string // Empty if unknown.
	Address string
	Offset  int64 // Of the status record.
}

func newLogState(topic string) *logState {
	return &logState{topic: topic, last: position{epoch: -1, offset: -1}, resources: map[string]*resourceState{}}
}

// Change is a record and its effect.
type Change struct {
	Record
	at      position
	Granted ownership.Token // A claim's token, or 0 if no base precedes it.
	Raised  bool            // A higher base has made lower tokens obsolete.
	Hint    string          // The value of a hint.
	NewHint bool            // The record is a hint whose key was absent.

	// The queue mode. A request has a token in Granted, unless it is a duplicate.
	Gaps    int     // How many gaps the reader has passed; see [Log.Gaps].
	Ahead   int     // For a request: how many requests for its resource precede it.
	Names   int     // For a request: how many resources have requests, including its own.
	Removed Request // For a tombstone: the request that it removed, if any.
	WasHead bool    // That request was the earliest.
	NewHead Request // The request that became the earliest, if any.
}

// apply processes the next record. After an error the state must not be used.
func (l *logState) apply(at position, key, value []byte) (Change, error) {
	if !at.after(l.last) {
		return Change{}, fmt.Errorf("%w: offset %d of leader epoch %d came after offset %d of leader epoch %d",
			errRewritten, at.offset, at.epoch, l.last.offset, l.last.epoch)
	}
	r, err := decode(key, value)
	if err != nil {
		return Change{}, fmt.Errorf("offset %d: %w", at.offset, err)
	}
	l.last = at
	r.Owner, r.member = unique.Make(r.Owner).Value(), unique.Make(r.member).Value() // Many resources share them.
	r.Session = unique.Make(r.Session).Value()
	c := Change{Record: r, at: at}
	switch r.Kind {
	case KindClaim:
		if l.base == 0 {
			break
		}
		if c.Granted, err = tokenAt(l.base, at); err != nil {
			return Change{}, err
		}
		s := l.resource(r.Resource)
		claim := lastClaim{token: c.Granted, owner: r.Owner, member: r.member}
		if s.status.Token == s.claim.token && !s.status.Held {
			claim.ended = s.claim.token
		}
		s.claim = claim
	case KindRequest:
		if l.base == 0 {
			break
		}
		if c.Granted, err = tokenAt(l.base, at); err != nil {
			return Change{}, err
		}
	case KindQueueReady:
		l.queueReady = l.queueReady || r.topic == l.topic // A copy from another cluster says nothing about this group.
	case KindStatus:
		// Ignore a delayed status with a lower token, and one with the same token but another attempt.
		if s := l.resource(r.Resource); r.Token > s.status.Token || r.Token == s.status.Token && r.Attempt == s.status.Attempt && s.status.Held {
			if r.Token == s.claim.token {
				s.member = s.claim.member
			} else if r.Token != s.status.Token {
				s.member = ""
			}
			s.status = lastStatus{Attempt: r.Attempt, Owner: r.Owner, Token: r.Token, Held: r.Held}
			s.offset = at.offset
		}
	case KindAddress:
		if s := l.resource(r.Resource); r.Token >= s.address.token {
			s.address = address{r.Token, r.Address}
		}
	case KindRevoke:
		s := l.resource(r.Resource)
		s.revoked = max(s.revoked, r.Token)
	case kindBase:
		switch {
		case r.topic != l.topic:
			// A mirror or a restore copied this base from another topic.
		case r.Base > l.base:
			// Processes that open an empty log together each write a base from their clock. The later one ends no tenure.
			c.Raised = l.base > 0 && r.knewTokenAbove(l.base)
			l.base = r.Base
		}
	case kindGroup:
		if r.topic == l.topic && l.group == "" {
			l.group = r.group
		}
	}
	return c, nil
}

func (l *logState) resource(name string) *resourceState {
	s := l.resources[name]
	if s == nil {
		s = &resourceState{}
		l.resources[name] = s
	}
	return s
}

// nextTokenExceeds reports whether every future claim gets a token above t.
func (l *logState) nextTokenExceeds(t ownership.Token) bool {
	if l.base == 0 {
		return false
	}
	next, err := tokenAt(l.base, position{epoch: max(0, l.last.epoch), offset: l.last.offset + 1})
	return err == nil && next > t
}

// holder returns the holder of a resource in a slot: the tenure with the highest token, unless it has
// ended. A newer tenure of the whole slot covers a name that is not held by the same process.
func (l *logState) holder(slot, resource string) Holding {
	own, whole := cmp.Or(l.resources[resource], &resourceState{}), cmp.Or(l.resources[slot], &resourceState{})
	s, sameOwner := own, own.status.Held && own.status.Owner == whole.status.Owner
	if !whole.status.isSummary() && whole.status.Token > own.status.Token && !sameOwner {
		s = whole
	}
	h := Holding{Holder: ownership.Holder{Resource: resource, Fence: max(own.claim.token, s.status.Token)}}
	if s.status.Held {
		h.Owner, h.Token, h.Member, h.Offset = ownership.ParseOwner(s.status.Owner), s.status.Token, s.member, s.offset
		h.Revoked = s.revoked == h.Token || own.revoked == h.Token
		if s.address.token == h.Token {
			h.Address = s.address.value
		}
	}
	return h
}
