package ownership

import (
	"hash/maphash"
	"slices"
	"sync"
)

// takeovers is the set of fences that a tenure has taken over. It decides which of two tenures with one token ends; see package writeguard.
type takeovers struct {
	mu     sync.Mutex
	hashes []uint64
}

// maxTakeovers bounds the memory of a tenure that takes over a fence for each key. A full set counts as having every fence, so its
// tenure gives way to any rival.
const maxTakeovers = 128

var takeoverSeed = maphash.MakeSeed()

// Add records a fence by its location.
func (s *takeovers) Add(location string) {
	hash := maphash.String(takeoverSeed, location)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mayContain(hash) {
		s.hashes = append(s.hashes, hash)
	}
}

// MayContain is true for every location that was added.
func (s *takeovers) MayContain(location string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mayContain(maphash.String(takeoverSeed, location))
}

func (s *takeovers) mayContain(hash uint64) bool {
	return len(s.hashes) == maxTakeovers || slices.Contains(s.hashes, hash)
}
