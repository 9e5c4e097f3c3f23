package claimlog

import (
	"context"
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/ownership"
)

// Queued reports whether the log is in the queue mode, and no process with slots can hold anything.
func (l *Log) Queued() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.queueReady
}

// StopSlots appends the record after which no process with slots can make a claim.
func (l *Log) StopSlots(ctx context.Context) error {
	return l.Publish(ctx, Record{Kind: kindQueueMode, topic: l.TopicID})
}

// StartQueue appends the record that makes Queued true. Call StopSlots first, and then prove that the group is empty.
func (l *Log) StartQueue(ctx context.Context) error {
	return l.Publish(ctx, Record{Kind: KindQueueReady, topic: l.TopicID})
}

// errQueueMode stops the reader of a process with Slots or Topics.
func errQueueMode(group string) error {
	return ownership.Invalid("Slots or Topics", "set", fmt.Sprintf("must be empty, because group %.60q uses the queue mode", group),
		"leave both empty, or use another Group for another service; to switch the group back, stop its processes and recreate its claims topic")
}

// Send appends a record in the background and delivers the result. After an error, the record may or may not be appended.
func (l *Log) Send(r Record) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := l.append(l.cl.Context(), r)
		result <- err
	}()
	return result
}

// Remove appends tombstones and waits until the reader has applied them. A mark follows them, so the log never ends
// with a record that compaction removes, and every reader can tell that it has reached the end.
func (l *Log) Remove(ctx context.Context, keys []string) error {
	records := make([]Record, 0, len(keys)+1)
	for _, key := range keys {
		records = append(records, Record{Kind: KindTombstone, Key: key})
	}
	return l.Publish(ctx, append(records, Record{Kind: kindMark, nonce: newNonce()})...)
}

// Head returns the earliest request for a resource, and how many wait behind it.
func (l *Log) Head(resource string) (head Request, waiters int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.queues.queues[resource]
	if q == nil {
		return Request{}, 0, false
	}
	return q.head.Request, q.length - 1, true
}

// Queue returns the requests for a resource, earliest first.
func (l *Log) Queue(resource string) (requests []Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if q := l.queues.queues[resource]; q != nil {
		for r := q.head; r != nil; r = r.next {
			requests = append(requests, r.Request)
		}
	}
	return requests
}

// HasWaitersBehind reports whether a key is that of a request with another one behind it.
func (l *Log) HasWaitersBehind(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	kind, id := queueKind(key)
	r := l.queues.requests[id]
	return kind == KindRequest && r != nil && r.next != nil
}

// Sessions returns the owner of each session that has a live record, by session id.
func (l *Log) Sessions() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	owners := make(map[string]string, len(l.queues.sessions))
	for id, records := range l.queues.sessions {
		owners[id] = records.owner
	}
	return owners
}

// KeysOf returns the keys of the live records of some sessions. The sessions' own records come last.
func (l *Log) KeysOf(sessions ...string) (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for attempt, r := range l.queues.requests {
		if slices.Contains(sessions, r.Session) {
			keys = append(keys, RequestKey(attempt))
		}
	}
	for key, session := range l.queues.sessionOf {
		if slices.Contains(sessions, session) {
			keys = append(keys, key)
		}
	}
	for _, session := range sessions {
		if records := l.queues.sessions[session]; records != nil && records.recorded {
			keys = append(keys, SessionKey(session))
		}
	}
	return keys
}

// queueHolder returns the owner of a resource's earliest request. The caller holds mu.
func (l *Log) queueHolder(resource string) Holding {
	h := Holding{Holder: ownership.Holder{Resource: resource}}
	q := l.queues.queues[resource]
	if q == nil {
		// A released name leaves no record, so its fence is that of the whole log.
		h.Fence, _ = tokenAt(l.state.base, l.state.last)
		return h
	}
	h.Owner = ownership.ParseOwner(q.head.Owner)
	h.Token = q.head.Token
	h.Fence = q.head.Token
	h.Revoked = q.head.Revoked
	h.Member = q.head.Session
	h.Offset = q.head.offset
	return h
}
