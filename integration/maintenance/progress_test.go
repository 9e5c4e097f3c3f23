//go:build linux

package maintenance

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

// An achievement names something that a working fleet does again and again.
type achievement string

const leaderWrote achievement = "a write by the leader"

func wroteUnderLock(owner string) achievement {
	return achievement("a write under the lock by " + owner)
}
func reachedServers(owner string) achievement { return achievement("any write or renewal by " + owner) }
func keptAShard(owner string) achievement     { return achievement("a shard renewed by " + owner) }
func shardKept(shard int) achievement         { return achievement(fmt.Sprint("a renewal of shard ", shard)) }

// progress counts the achievements since its last reset.
type progress struct {
	mu     sync.Mutex
	counts map[achievement]int
}

func (p *progress) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts = nil
}

func (p *progress) add(a achievement) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.counts == nil {
		p.counts = map[achievement]int{}
	}
	p.counts[a]++
}

// check names the achievements that are below their minimum.
func (p *progress) check(minimum map[achievement]int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var missing []string
	for a, want := range minimum {
		if got := p.counts[a]; got < want {
			missing = append(missing, fmt.Sprintf("%s (%d of %d)", a, got, want))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("missing: %s", strings.Join(missing, "; "))
}

func TestProgressBeforeAResetDoesNotCount(t *testing.T) {
	var p progress
	minimum := map[achievement]int{leaderWrote: 1}
	p.add(leaderWrote)
	expectError(t, p.check(minimum), "")
	p.reset()
	expectError(t, p.check(minimum), "a write by the leader (0 of 1)")
}
