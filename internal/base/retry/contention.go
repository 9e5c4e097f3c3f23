package retry

import (
	"math/rand/v2"
	"time"
)

// Contention spaces out the attempts of processes that compete for one Paxos partition. Attempts that overlap make each other
// time out, so the pause between them must grow with the duration of an attempt and with the number of competitors.
//
// The pause is random between zero and a ceiling. After the first failure the ceiling is twice the duration of the attempt, and it
// doubles with each further failure. So a quick server is retried quickly.
//
// The caller does not sleep through the pause. It polls with plain reads, which can show that no further attempt is needed. If the
// caller also makes no attempt while those reads fail, as package lease does, the pause does not grow during an outage.
//
// A Contention is not safe for concurrent use.
type Contention struct {
	// Max bounds the pause. If it is zero, an attempt is always due.
	Max time.Duration

	failures int
	due      time.Time
}

// maxDoublings keeps the ceiling from overflowing.
const maxDoublings = 10

// Failed records that an attempt, which began at the given time, has just failed.
func (c *Contention) Failed(began time.Time) {
	c.failures++
	cost := min(time.Since(began), c.Max)
	ceiling := min(cost<<min(c.failures, maxDoublings), c.Max)
	c.due = time.Now().Add(rand.N(ceiling + 1))
}

// Due reports whether the pause after the last failure has passed.
func (c *Contention) Due() bool { return !time.Now().Before(c.due) }

// Shorten returns how long to sleep before the next poll. That is the given interval, or less if the pause ends sooner. Otherwise
// the competitors' attempts would gather at the times of their polls.
func (c *Contention) Shorten(interval time.Duration) time.Duration {
	if left := time.Until(c.due); left > 0 {
		return min(interval, left)
	}
	return interval
}
