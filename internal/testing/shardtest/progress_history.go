package shardtest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// period is a time in which one process had one activity on a shard.
type period struct {
	process  *Incarnation
	token    ownership.Token
	activity Activity
	from, to time.Time // to is zero while the period lasts
}

// history is the periods of each shard, in order of their start. All of them have an end.
type history [][]period

// outage is a time in which nobody worked on a shard.
type outage struct {
	shard    int
	from, to time.Time
}

func (o outage) length() time.Duration { return o.to.Sub(o.from) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// outages returns the outages, or their parts, between two times.
func (h history) outages(from, to time.Time, except []int) []outage {
	var list []outage
	for shard, periods := range h {
		if slices.Contains(except, shard) {
			continue
		}
		covered := from
		for _, p := range periods {
			if p.activity != Working || p.from.After(to) {
				continue
			}
			if p.from.After(covered) {
				list = append(list, outage{shard, covered, p.from})
			}
			covered = later(covered, p.to)
		}
		if covered.Before(to) {
			list = append(list, outage{shard, covered, to})
		}
	}
	return list
}

func longest(outages []outage) outage {
	var worst outage
	for _, o := range outages {
		if o.length() > worst.length() {
			worst = o
		}
	}
	return worst
}

func total(outages []outage) time.Duration {
	var sum time.Duration
	for _, o := range outages {
		sum += o.length()
	}
	return sum
}

// peak returns the largest number of shards that were out at once.
func peak(outages []outage) int {
	most := 0
	for _, o := range outages {
		n := 0
		for _, other := range outages {
			if !other.from.After(o.from) && other.to.After(o.from) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// starts returns how often a shard's function was called since a time, and under how many new tokens.
func (h history) starts(shard int, since time.Time) (calls, grants int) {
	var last period
	for _, p := range h[shard] {
		turnedFaulty := last.activity == Working && p.activity == Faulty && last.token == p.token
		if p.from.After(since) && !turnedFaulty {
			calls++
			if p.token != last.token {
				grants++
			}
		}
		last = p
	}
	return calls, grants
}

// overlap returns an error if a shard was held twice, or its tokens were out of order.
func (h history) overlap(shard int) error {
	periods := h[shard]
	for i := 1; i < len(periods); i++ {
		last, p := periods[i-1], periods[i]
		if last.to.After(p.from) {
			return fmt.Errorf("shard %d is held twice, with tokens %d and %d", shard, last.token, p.token)
		}
		if last.token > p.token || last.token == p.token && last.process != p.process {
			return fmt.Errorf("shard %d has token %d after token %d", shard, p.token, last.token)
		}
	}
	return nil
}

// describe lists a shard's tenures, with times in seconds since origin.
func (h history) describe(shard int, origin time.Time) string {
	const limit = 30
	var merged []period
	for _, p := range h[shard] {
		if n := len(merged) - 1; n >= 0 && p.activity == Faulty && merged[n].activity == Faulty && merged[n].process == p.process {
			merged[n].to = p.to
		} else {
			merged = append(merged, p)
		}
	}
	var text strings.Builder
	for _, p := range merged[:min(limit, len(merged))] {
		verb := "works"
		if p.activity == Faulty {
			verb = "is faulty"
		}
		fmt.Fprintf(&text, "\n%6.1f to %6.1f s: %v %s, token %d", p.from.Sub(origin).Seconds(), p.to.Sub(origin).Seconds(), p.process, verb, p.token)
	}
	return text.String()
}
