package lease

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// ticketFormat is the first field of a stored ticket.
const ticketFormat = "1"

// queueScope is the hint scope of a resource's tickets. No other kind of scope has this prefix.
func queueScope(resource string) string { return "queue/" + resource }

// ticket is a hint that records one process's place in the queue for a resource.
//
// Its key is a slot, a small number that a later ticket uses again. So the number of cells in a queue's partition
// depends on the queue's greatest length, and not on how many processes have passed through it. Two processes can pick
// the same slot. The one whose write loses finds that out at its next read, and writes the same Number to another slot.
type ticket struct {
	State ticketState
	// Number orders the queue. It exceeds every number that the process read when it joined.
	Number  int64
	Owner   string
	Session ID // zero if the process had none
	// Since is in Unix milliseconds, and only for display.
	Since int64
	// Patience is how long the resource must stay vacant before the next waiter skips this one.
	Patience time.Duration
	// Token is the latest token granted to a waiter, as far as the writer knows. It rises when the queue moves.
	Token ownership.Token
	// Version and TTL repeat those of the hint, so that any process can overwrite exactly this write.
	Version int64
	TTL     time.Duration

	slot int
}

type ticketState string

const (
	ticketWaiting ticketState = "waiting"
	ticketLeft    ticketState = "left"    // its process was served or gave up
	ticketSkipped ticketState = "skipped" // another process took it for dead
)

// encode returns the fields, separated by spaces. A waiter decodes its whole queue at each poll, and JSON is too slow for that.
func (t ticket) encode() string {
	return fmt.Sprintf("%s %s %d %d %d %d %d %d %x %s", ticketFormat, t.State,
		t.Number, t.Since, t.Patience.Milliseconds(), t.Token, t.Version, t.TTL.Milliseconds(), t.Session[:], t.Owner)
}

// decodeTicket returns false for a value in an unknown format.
func decodeTicket(slot int, value string) (ticket, bool) {
	valid := true
	field := func() string {
		text, rest, found := strings.Cut(value, " ")
		value = rest
		valid = valid && found
		return text
	}
	number := func() int64 {
		n, err := strconv.ParseInt(field(), 10, 64)
		valid = valid && err == nil && n >= 0
		return n
	}
	if field() != ticketFormat {
		return ticket{}, false
	}
	t := ticket{slot: slot}
	t.State = ticketState(field())
	t.Number = number()
	t.Since = number()
	t.Patience = time.Duration(number()) * time.Millisecond
	t.Token = ownership.Token(number())
	t.Version = number()
	t.TTL = time.Duration(number()) * time.Millisecond
	session, err := hex.DecodeString(field())
	copy(t.Session[:], session)
	t.Owner = value
	return t, valid && err == nil
}

// versionStep separates the writes of one ticket. Deductions of patience use the versions below one step, its end uses
// one step, and a new ticket in the slot at least two. So an end overrides every deduction, and neither overrides a
// later ticket.
const versionStep = 1000

// ended returns the write that ends t.
func (t ticket) ended(state ticketState) ticket {
	t.State = state
	t.Version += versionStep
	return t
}

// deducted returns the write that takes d from the patience of t.
func (t ticket) deducted(d time.Duration) ticket {
	t.Patience -= d
	t.Version++
	return t
}

// compareTickets orders the queue. Equal numbers belong to processes that joined at the same time.
func compareTickets(a, b ticket) int {
	if a.Number != b.Number {
		return cmp.Compare(a.Number, b.Number)
	}
	return strings.Compare(a.Owner, b.Owner)
}

// queue is the result of one read of a resource's tickets.
type queue struct {
	slots      map[int]ticket // in any state
	unknown    map[int]bool   // slots with a value in an unknown format
	waiting    []ticket       // in order
	lastNumber int64
	lastToken  ownership.Token
}

func decodeQueue(values map[string]string) queue {
	q := queue{slots: make(map[int]ticket, len(values)), unknown: map[int]bool{}, waiting: make([]ticket, 0, len(values))}
	for key, value := range values {
		slot, err := strconv.Atoi(key)
		if err != nil {
			continue
		}
		t, known := decodeTicket(slot, value)
		if !known {
			q.unknown[slot] = true
			continue
		}
		q.slots[slot] = t
		q.lastNumber = max(q.lastNumber, t.Number)
		q.lastToken = max(q.lastToken, t.Token)
		if t.State == ticketWaiting {
			q.waiting = append(q.waiting, t)
		}
	}
	slices.SortFunc(q.waiting, compareTickets)
	return q
}

// without returns the waiting tickets of every process but one.
func (q queue) without(owner string) []ticket {
	return slices.DeleteFunc(slices.Clone(q.waiting), func(t ticket) bool { return t.Owner == owner })
}

// ahead returns the waiting tickets of other processes that come before mine.
func (q queue) ahead(mine ticket) []ticket {
	others := q.without(mine.Owner)
	position, _ := slices.BinarySearchFunc(others, mine, compareTickets)
	return others[:position]
}

// minSlots is how many slots the waiters of a short queue choose from.
const minSlots = 64

// pickSlot returns the slot of the owner's latest ticket, or else a random one that no waiter uses. losses counts the
// owner's writes that did not show. Each one widens the choice, because many processes may be joining at once, or
// expired cells from a process with a fast clock may hide the writes.
func (q queue) pickSlot(owner string, losses int) int {
	var latest ticket
	for _, t := range q.slots {
		if t.Owner == owner && t.Version > latest.Version {
			latest = t
		}
	}
	if latest.Owner == owner {
		return latest.slot
	}
	choice := max(minSlots<<min(losses, 6), 4*(len(q.waiting)+len(q.unknown)))
	for {
		slot := rand.N(choice)
		if q.slots[slot].State != ticketWaiting && !q.unknown[slot] {
			return slot
		}
	}
}
