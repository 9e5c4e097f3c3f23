package hint

import (
	"context"
	"sync"
	"time"
)

// Memory is an in-process [Store]. The zero value is ready to use.
type Memory struct {
	mu     sync.Mutex
	scopes map[string]map[string]entry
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
	return nil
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
