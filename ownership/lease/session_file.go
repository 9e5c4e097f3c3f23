package lease

import "github.com/tenure-go/tenure/internal/adapter/sessionfile"

// A session that is listed in a session file can end right after a crash, and no grant changes then. So its id is a UUID of
// version 8, and the waiters at the front of a queue read such a session at every poll. Waiting for any other holder costs no
// extra request.
const (
	listedVersion = 8
	// quickWaiters is above 1, because during a long hold a waiter learns only late that it has become the first.
	quickWaiters = 2
)

func (o *Ownership) newSessionID() ID {
	id := NewID()
	if o.entry != nil {
		id[6] = id[6]&0x0f | listedVersion<<4
	}
	return id
}

func (id ID) isListed() bool { return id[6]>>4 == listedVersion }

func (o *Ownership) listInFile(id ID) {
	o.entry.Set(func(s *sessionfile.Session) {
		s.Owner = o.ownerText
		s.ID = id.String()
	})
}

// expectsEarlyEnd reports whether the holder has a session file, and a waiter would be next.
func (p *poller) expectsEarlyEnd(o *Ownership) (expected bool) {
	if !p.session.isListed() {
		return false
	}
	p.each(o, func(w *waiter) { expected = expected || w.alive && w.next.Load() })
	return expected
}
