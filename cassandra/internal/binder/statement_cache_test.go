package binder

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
)

func statementWith(s *schema, text string) *Statement {
	return &Statement{Statement: &cqlcheck.Statement{}, schema: s, callerText: text}
}

func TestStatementLargerThanTheCacheEvictsNothing(t *testing.T) {
	var cache statementCache
	node := new(schema)
	cache.add(statementWith(node, "small"), 1)
	cache.add(statementWith(node, strings.Repeat("x", maxCachedBytes)), 1)
	if cache.get(node, "small") == nil || len(cache.entries) != 1 {
		t.Errorf("the cache has %d statements, want only the small one", len(cache.entries))
	}
}

func TestNodesShareTheLimitInBytes(t *testing.T) {
	const nodes = 5
	var cache statementCache
	large := strings.Repeat("x", maxCachedBytes/5) // It counts twice.
	for range nodes {
		cache.add(statementWith(new(schema), large), nodes)
	}
	if len(cache.entries) != 2 {
		t.Errorf("the cache has %d statements, want 2", len(cache.entries))
	}
}

func TestEachNodeHasRoomForItsSmallStatements(t *testing.T) {
	var cache statementCache
	nodes := []*schema{{}, {}, {}}
	for i := range 2 * maxStatementsPerNode {
		for _, node := range nodes {
			cache.add(statementWith(node, fmt.Sprint(i)), len(nodes))
		}
	}
	if want := len(nodes) * maxStatementsPerNode; len(cache.entries) != want {
		t.Errorf("the cache has %d statements, want %d", len(cache.entries), want)
	}
	for _, node := range nodes {
		cache.removeAllOf(node)
	}
	if len(cache.entries) != 0 || cache.bytes != 0 {
		t.Errorf("%d statements and %d bytes remain", len(cache.entries), cache.bytes)
	}
}
