package slotgroup

import (
	"maps"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
)

// slot is this process's view of one partition. Member.mu guards its mutable fields.
type slot struct {
	resourceState                           // The slot as a resource, named "topic/partition".
	hashed        map[string]*resourceState // Other resources that hash to the slot and are in use.
	topic         string
	partition     int32

	// assignment identifies an unbroken period in which the group assigns the slot to one member
	// id of this process. It is 0 while there is none. A claim is valid only within its assignment.
	assignment uint64
	listed     bool            // The next JoinGroup lists the slot as owned, even after an eviction.
	releasedIn uint64          // The assignment in which the user released the slot. Tenures skips it.
	reaped     ownership.Token // Of the last dead holder whose end this member has recorded.
}

// resourceState tracks the claim, the grant and the waiters of one resource. Member.mu guards it.
type resourceState struct {
	name     string
	claiming bool   // A claim is in flight.
	grant    *Grant // Set until the tenure's work has ended.
	waiters  int    // Acquire calls in progress.
	failures int    // Consecutive failed claims.
	changed  wake.Broadcast
	claimErr error // Error of the last failed claim.
}

func (r *resourceState) idle() bool { return !r.claiming && r.grant == nil && r.waiters == 0 }

// resources yields the slot's own resource and then the hashed ones.
func (s *slot) resources(yield func(*resourceState) bool) {
	if yield(&s.resourceState) {
		maps.Values(s.hashed)(yield)
	}
}

// resource returns the state of a resource in s, creating it if necessary.
func (s *slot) resource(name string) *resourceState {
	if name == s.name {
		return &s.resourceState
	}
	if s.hashed[name] == nil {
		s.hashed[name] = &resourceState{name: name}
	}
	return s.hashed[name]
}

// appendGrants appends the grants of all resources in s to list.
func (s *slot) appendGrants(list []*Grant) []*Grant {
	for r := range s.resources {
		if r.grant != nil {
			list = append(list, r.grant)
		}
	}
	return list
}

// wake wakes every Acquire call that waits for a resource in s.
func (s *slot) wake() {
	for r := range s.resources {
		r.changed.Notify()
	}
}

// slotAt returns the state of a slot, creating it if necessary. The caller holds mu.
func (m *Member) slotAt(name string) *slot {
	s := m.slots[name]
	if s == nil {
		topic, partition, _ := slotname.Split(name)
		s = &slot{resourceState: resourceState{name: name}, hashed: map[string]*resourceState{}, topic: topic, partition: partition}
		m.slots[name] = s
	}
	return s
}

// prune deletes the state of a resource and of its slot if they are unused. The caller holds mu.
func (m *Member) prune(s *slot, resource string) {
	if r := s.hashed[resource]; r != nil && r.idle() {
		delete(s.hashed, resource)
	}
	if !s.listed && s.idle() && len(s.hashed) == 0 {
		delete(m.slots, s.name)
	}
}

// grants returns all current grants. The caller holds mu.
func (m *Member) grants() (list []*Grant) {
	for _, s := range m.slots {
		list = s.appendGrants(list)
	}
	return list
}

// grantFor returns the current grant of a resource, or nil. The caller holds mu.
func (m *Member) grantFor(resource string) *Grant {
	if s := m.slots[resource]; s != nil {
		return s.grant
	}
	name := m.slotOf(resource)
	if s := m.slots[name]; s != nil && s.hashed[resource] != nil {
		return s.hashed[resource].grant
	}
	return nil
}
