package binder

import (
	"slices"
	"sync"

	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// Texts with literals are all different, so the cache has limits. It evicts at random: unlike the least recently used, that keeps most
// hits of a program that cycles through slightly too many texts.
const (
	maxStatementsPerNode = 1000
	maxCachedBytes       = 32 << 20 // for all nodes together
)

// statementCache holds the statements of all schemas of a Cache. The zero value is ready, and safe for concurrent use.
type statementCache struct {
	mu      sync.RWMutex
	entries map[statementKey]cacheEntry
	bytes   int
}

type statementKey struct {
	schema *schema
	text   string // as the caller wrote it
}

type cacheEntry struct {
	statement *Statement
	bytes     int
}

// get returns nil if the text is not cached.
func (c *statementCache) get(s *schema, text string) *Statement {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[statementKey{s, text}].statement
}

// add stores a statement, unless it alone exceeds the limit.
func (c *statementCache) add(s *Statement, nodes int) {
	key := statementKey{s.schema, s.callerText}
	bytes := s.heapBytes()
	if bytes > maxCachedBytes {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(key)
	for other := range c.entries {
		if len(c.entries) < nodes*maxStatementsPerNode && c.bytes+bytes <= maxCachedBytes {
			break
		}
		c.remove(other)
	}
	if c.entries == nil {
		c.entries = map[statementKey]cacheEntry{}
	}
	c.entries[key] = cacheEntry{s, bytes}
	c.bytes += bytes
}

// removeAllOf removes the statements of a schema that its node no longer has.
func (c *statementCache) removeAllOf(s *schema) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.entries {
		if key.schema == s {
			c.remove(key)
		}
	}
}

// remove needs c.mu.
func (c *statementCache) remove(key statementKey) {
	c.bytes -= c.entries[key].bytes
	delete(c.entries, key)
}

// These are estimates of the memory of a Statement.
const (
	statementBytes = 1024
	cellEntryBytes = 256 // an element of checked, rowKey or shape
	typeBytes      = 192 // a marker or a part of its type, as the driver and as Types describe it
)

// heapBytes estimates the memory that s keeps.
func (s *Statement) heapBytes() int {
	texts := 2*len(s.callerText) + len(s.Text) + len(s.Timestamped) // The terms refer to the parser's copy of the caller's text.
	if s.Stored != s.Text {
		texts += len(s.Stored)
	}
	bytes := statementBytes + texts + s.HeapBytes() + typesBytes(s.Types)
	for _, cell := range slices.Concat(s.checked, s.rowKey) {
		bytes += cellEntryBytes + cell.HeapBytes()
	}
	for _, key := range s.shape.keys {
		bytes += cellEntryBytes + key.value.HeapBytes()
	}
	for _, cell := range s.shape.cells {
		bytes += cellEntryBytes + cell.value.HeapBytes()
	}
	return bytes
}

func typesBytes(types []cqlvalue.Type) (bytes int) {
	for _, t := range types {
		bytes += typeBytes + len(t.Custom) + typesBytes(t.Parts)
	}
	return bytes
}
