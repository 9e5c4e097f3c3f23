package jobstore

import (
	"context"
	"sync"
	"time"
)

// Memory is an in-process [Store]. The zero value is ready to use.
type Memory struct {
	mu      sync.Mutex
	entries map[string]Entry
}

// LoadJob implements [Store].
func (m *Memory) LoadJob(_ context.Context, name string) (Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[name], nil
}

// SaveJob implements [Store].
func (m *Memory) SaveJob(_ context.Context, name string, next Entry) (Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[string]Entry{}
	}
	if m.entries[name].Revision == next.Revision-1 {
		m.entries[name] = next
	}
	return m.entries[name], nil
}

// ServerTime implements [Store]. There is no server.
func (m *Memory) ServerTime(context.Context, string) (time.Time, error) { return time.Time{}, nil }
