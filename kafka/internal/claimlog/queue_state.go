package claimlog

import (
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Request is a place in the queue for a resource. The earliest request that has no tombstone holds the resource.
type Request struct {
	Attempt  string
	Resource string
	Owner    string
	Session  string
	Token    ownership.Token
	Written  time.Time // By the writer's clock.
	Revoked  bool
}

// queued is a Request in its resource's list.
type queued struct {
	Request
	offset     int64 // Of the last copy. Compaction keeps that one.
	prev, next *queued
	granted    grantTime
}

type queue struct {
	head, tail *queued
	length     int
}

// queueState is the queues that the records read so far describe. It holds nothing for a name without requests.
type queueState struct {
	queues   map[string]*queue          // By resource.
	requests map[string]*queued         // By attempt.
	sessions map[string]*sessionRecords // By session id.
	// sessionOf maps the key of each live revocation to its session.
	sessionOf map[string]string
}

// sessionRecords counts the live records of one session. Requests can outlast the session's own record.
type sessionRecords struct {
	owner    string
	recorded bool // The session's own record is live.
	others   int  // Its requests and revocations.
}

func newQueueState() *queueState {
	return &queueState{
		queues:    map[string]*queue{},
		requests:  map[string]*queued{},
		sessions:  map[string]*sessionRecords{},
		sessionOf: map[string]string{},
	}
}

// apply applies a record and completes its Change.
func (s *queueState) apply(c *Change, written time.Time) {
	switch c.Kind {
	case KindRequest:
		s.add(c, written)
	case KindRevocation:
		if r := s.requests[c.Attempt]; r != nil {
			r.Revoked = true
		}
		if key := c.key(); s.sessionOf[key] == "" {
			s.sessionOf[key] = c.Session
			s.session(c.Session, c.Owner).others++
		}
	case KindSession:
		s.session(c.Session, c.Owner).recorded = true
	case KindTombstone:
		s.remove(c)
	}
}

// add appends a request to its queue. A duplicate keeps the place of the first copy, whose owner may hold the resource.
func (s *queueState) add(c *Change, written time.Time) {
	if first := s.requests[c.Attempt]; first != nil {
		first.offset = c.at.offset
		c.Granted = 0
	}
	if c.Granted == 0 {
		return
	}
	q := s.queues[c.Resource]
	if q == nil {
		q = &queue{}
		s.queues[c.Resource] = q
	}
	r := &queued{
		Request: Request{Attempt: c.Attempt, Resource: c.Resource, Owner: c.Owner, Session: c.Session, Token: c.Granted, Written: written},
		offset:  c.at.offset,
		prev:    q.tail,
	}
	if q.tail == nil {
		q.head = r
		c.NewHead = r.Request
	} else {
		q.tail.next = r
	}
	q.tail = r
	c.Ahead = q.length
	c.Names = len(s.queues)
	q.length++
	s.requests[r.Attempt] = r
	s.session(r.Session, r.Owner).others++
}

// remove applies a tombstone.
func (s *queueState) remove(c *Change) {
	switch kind, id := queueKind(c.Key); kind {
	case KindRequest:
		if r := s.requests[id]; r != nil {
			s.unlink(r, c)
			s.release(r.Session)
		}
	case KindRevocation:
		if session := s.sessionOf[c.Key]; session != "" {
			delete(s.sessionOf, c.Key)
			s.release(session)
		}
	case KindSession:
		if records := s.sessions[id]; records != nil {
			records.recorded = false
			s.prune(id)
		}
	}
}

func (s *queueState) unlink(r *queued, c *Change) {
	q := s.queues[r.Resource]
	c.Removed = r.Request
	c.WasHead = q.head == r
	if r.prev == nil {
		q.head = r.next
	} else {
		r.prev.next = r.next
	}
	if r.next == nil {
		q.tail = r.prev
	} else {
		r.next.prev = r.prev
	}
	q.length--
	delete(s.requests, r.Attempt)
	if q.head == nil {
		delete(s.queues, r.Resource)
	} else if c.WasHead {
		c.NewHead = q.head.Request
	}
}

func (s *queueState) session(id, owner string) *sessionRecords {
	if s.sessions[id] == nil {
		s.sessions[id] = &sessionRecords{owner: owner}
	}
	return s.sessions[id]
}

// release counts the removal of a session's request or revocation.
func (s *queueState) release(session string) {
	s.sessions[session].others--
	s.prune(session)
}

func (s *queueState) prune(session string) {
	if records := s.sessions[session]; !records.recorded && records.others == 0 {
		delete(s.sessions, session)
	}
}
