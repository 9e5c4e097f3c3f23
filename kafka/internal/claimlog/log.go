// Package claimlog stores claims and lock requests in a compacted Kafka topic and derives fencing tokens from their
// positions.
//
// The topic has one partition and belongs to one group. The token of a claim or request is:
//
//	highest base before it + leader epoch · 2²⁰ + offset + 1
//
// A base is a record with the topic's id and a value. The first base of a topic is the time in Unix microseconds, so a
// recreated topic starts above the old one. The term for the epoch covers up to 2²⁰ records that an unclean leader
// election loses.
//
// A process may know a higher token than the log would grant, from its memory or from TokenFloor. It then writes that
// token as a new base, and holders whose tokens are below it claim again. If the topic's id changes or the reader detects
// a loss of data, every tenure becomes Suspect.
//
// A group's generation or a producer's epoch could not serve as the token, because both can start again from the
// beginning.
package claimlog

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// ErrLogInvalid means that the log was truncated, recreated or cannot be read. Its claims must be made
// again.
var ErrLogInvalid = errors.New("the claims log is no longer valid")

// ErrDeleted accompanies ErrLogInvalid if brokers keep reporting the topic as missing. They also do that while they have not
// learned of a new topic.
var ErrDeleted = errors.New("was deleted")

// Log follows and appends to a claims topic with one topic id. When it becomes invalid, Done is closed and
// the caller must open a new Log with the highest token from Failure. It is safe for concurrent use.
type Log struct {
	cl            *kgo.Client
	connect       func(context.Context) (*kgo.Client, error)
	readOnly      bool
	appendTimeout time.Duration
	batches       batcher
	forSlots      string // The group, if this process claims slots. Its reader stops when the queue mode starts.
	admin         *kadm.Client
	topic         string
	TopicID       string
	Done          chan struct{} // Closed when the reader has stopped.
	stop          context.CancelCauseFunc

	mu        sync.Mutex
	state     *logState
	next      int64           // Offset after the last record read.
	lastValid int64           // Offset of the last record in our format, other than a tombstone.
	highest   ownership.Token // Highest base or token seen.
	err       error           // Why the reader stopped.
	changed   chan struct{}   // Closed at the next record, or when the reader stops.
	waiting   map[string]chan ownership.Token
	hints     map[string]storedHint // By record key.
	jobs      map[string]*jobState  // By name.

	queues      *queueState
	gaps        int   // How often the reader skipped offsets.
	gapEnd      int64 // The offset after the last gap.
	orphans     orphanTombstones
	checkedGaps int // The value of gaps at the last complete DropCompacted.
}

// Close stops the reader and the client without waiting for a broker.
func (l *Log) Close() {
	l.stop(ownership.ErrClosed)
	<-l.Done
	l.cl.Close()
}

// Coordinator returns the way to a group's coordinator through the log's client.
func (l *Log) Coordinator(group string) kmsg.Requestor {
	return kclient.NewCoordinators(l.cl, kclient.GroupCoordinator).Of(group)
}

// Position returns the offset after the last record read.
func (l *Log) Position() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.next
}

// Failure returns the highest base or token seen, and why the reader stopped.
func (l *Log) Failure() (known ownership.Token, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.highest, l.err
}

// Holder returns the holder of a resource in a slot, according to the records read so far.
func (l *Log) Holder(slot, resource string) Holding {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.queueReady {
		return l.queueHolder(resource)
	}
	return l.state.holder(slot, resource)
}

// Empty reports whether no valid record has been read.
func (l *Log) Empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastValid < 0
}

// IsSlotTenure reports whether a token belongs to the latest tenure of the whole slot.
func (l *Log) IsSlotTenure(slot string, token ownership.Token) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.state.resources[slot]
	return s != nil && s.status.Token == token && !s.status.isSummary()
}

// HeldByOthers returns the status records of the tenures that other processes hold.
func (l *Log) HeldByOthers(self ownership.Owner) (held []Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	owner := self.String()
	for name, s := range l.state.resources {
		if s.status.Held && s.status.Owner != owner {
			held = append(held, s.status.record(name))
		}
	}
	return held
}

// Held returns the names of the held resources that start with prefix.
func (l *Log) Held(prefix string) (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.queueReady {
		for name := range l.queues.queues {
			if strings.HasPrefix(name, prefix) {
				names = append(names, name)
			}
		}
		return names
	}
	for name, s := range l.state.resources {
		if s.status.Held && !s.status.isSummary() && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names
}

// HoldingMembers returns the member ids that claimed the held resources.
func (l *Log) HoldingMembers() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids := map[string]bool{}
	for _, s := range l.state.resources {
		if id := cmp.Or(s.member, s.claim.member); s.status.Held && id != "" {
			ids[id] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// Claimants maps the member ids in the latest claims to their owners.
func (l *Log) Claimants() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	owners := map[string]string{}
	for _, s := range l.state.resources {
		owners[s.claim.member] = s.claim.owner
	}
	return owners
}
