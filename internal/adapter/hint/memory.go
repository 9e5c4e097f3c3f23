package hint

import (
	"context"
	"maps"
	"sync"
	"time"
)

// Memory is an in-process [Store]. The zero value is ready to use.
type Memory struct {
	mu     sync.Mutex
	scopes map[string]map[string]entry
	writes int // since the last sweep
}

type entry struct {
	Hint
	expires time.Time
}

// PutHint implements [Store].
func (m *Memory) PutHint(_ context.Context, h Hint) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scopes == nil {
		m.scopes = map[string]map[string]entry{}
	}
	if m.scopes[h.Scope] == nil {
		m.scopes[h.Scope] = map[string]entry{}
	}
	if h.Version > m.scopes[h.Scope][h.Key].Version {
		m.scopes[h.Scope][h.Key] = entry{h, time.Now().Add(h.TTL)}
	}
	m.writes++
	if m.writes > max(len(m.scopes)/2, 1000) {
		m.sweep()
	}
	return nil
}

// sweep frees expired hints, including those of scopes that nobody reads any more. The caller holds mu.
func (m *Memory) sweep() {
	m.writes = 0
	now := time.Now()
	for scope, entries := range m.scopes {
		maps.DeleteFunc(entries, func(_ string, e entry) bool { return !now.Before(e.expires) })
		if len(entries) == 0 {
			delete(m.scopes, scope)
		}
	}
}

// Hints implements [Store].
func (m *Memory) Hints(_ context.Context, scope string) (map[string]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	values := map[string]string{}
	for key, e := range m.scopes[scope] {
		if time.Now().Before(e.expires) {
			values[key] = e.Value
		} else {
			delete(m.scopes[scope], key)
		}
	}
	return values, nil
}
