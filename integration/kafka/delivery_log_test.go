//go:build linux

package kafka_test

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// monotonic reads the clock of Java's System.nanoTime.
func monotonic() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

// deliveryKind has the values that testdata/Consumers.java prints, and two that the tests add.
type deliveryKind string

const (
	assigned  deliveryKind = "assigned"
	processed deliveryKind = "processed"
	revoked   deliveryKind = "revoked"
	failed    deliveryKind = "failed" // The topic is the name of the exception.
	stopped   deliveryKind = "stopped"
	killed    deliveryKind = "killed"
	// uncommitted says that a Worker could not commit the batch that it has processed.
	uncommitted deliveryKind = "uncommitted"
)

type deliveryEvent struct {
	kind      deliveryKind
	member    string
	topic     string
	partition int32
	offset    int64
	at        time.Duration
}

// deliveryLog records what the members of a group do.
type deliveryLog struct {
	mu     sync.Mutex
	events []deliveryEvent
}

func (l *deliveryLog) add(e deliveryEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, e)
}

// last returns the most recently added event that matches.
func (l *deliveryLog) last(matches func(deliveryEvent) bool) (deliveryEvent, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range slices.Backward(l.events) {
		if matches(e) {
			return e, true
		}
	}
	return deliveryEvent{}, false
}

func (l *deliveryLog) lastOfMember(member string, kind deliveryKind) (deliveryEvent, bool) {
	return l.last(func(e deliveryEvent) bool { return e.member == member && e.kind == kind })
}

func (l *deliveryLog) lastProcessed(topic string, partition int32) (deliveryEvent, bool) {
	return l.last(func(e deliveryEvent) bool { return e.kind == processed && e.topic == topic && e.partition == partition })
}

// longestIdle returns the longest time in which a member processed nothing, from its first record to its last.
func (l *deliveryLog) longestIdle(member string) (longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var previous time.Duration
	for _, e := range l.events {
		if e.member == member && e.kind == processed {
			longest = max(longest, e.at-cmp.Or(previous, e.at))
			previous = e.at
		}
	}
	return longest
}

// deliveryReport describes the delivery of a topic whose offsets are consecutive from 0.
type deliveryReport struct {
	records  int64 // processed at least once
	skipped  int64
	repeated int64
	pause    time.Duration // the longest time between two records of a partition
	// faults are overlapping owners, records out of order, and repeats that no kill or failed commit explains.
	faults []string
}

func (l *deliveryLog) report(topic string, partitions int32) deliveryReport {
	l.mu.Lock()
	events := slices.Clone(l.events)
	l.mu.Unlock()
	slices.SortStableFunc(events, func(a, b deliveryEvent) int { return cmp.Compare(a.at, b.at) })
	var report deliveryReport
	for partition := range partitions {
		replay := partitionReplay{report: &report, previous: deliveryEvent{offset: -1}}
		for _, e := range events {
			if e.kind == killed || e.topic == topic && e.partition == partition {
				replay.apply(e)
			}
		}
	}
	return report
}

// partitionReplay adds the events of one partition to a report.
type partitionReplay struct {
	report    *deliveryReport
	owner     string
	previous  deliveryEvent // the last processed record
	next      int64         // after the highest processed offset
	mayRepeat bool          // its owner was killed or could not commit it
}

func (p *partitionReplay) apply(e deliveryEvent) {
	switch e.kind {
	case assigned:
		if p.owner != "" {
			p.fault(e, "while "+p.owner+" owns it")
		}
		p.owner = e.member
	case revoked, killed:
		if p.owner == e.member {
			p.owner = ""
			p.mayRepeat = p.mayRepeat || e.kind == killed
		}
	case uncommitted:
		p.mayRepeat = true
	case processed:
		p.process(e)
	}
}

func (p *partitionReplay) process(e deliveryEvent) {
	if e.member != p.owner {
		p.fault(e, "without owning it")
	}
	if e.offset <= p.previous.offset && !p.mayRepeat {
		p.fault(e, fmt.Sprintf("after %s processed offset %d", p.previous.member, p.previous.offset))
	}
	if e.offset < p.next {
		p.report.repeated++
	} else {
		p.report.records++
		p.report.skipped += e.offset - p.next
		p.next = e.offset + 1
	}
	if p.previous.kind == processed {
		p.report.pause = max(p.report.pause, e.at-p.previous.at)
	}
	p.previous = e
	p.mayRepeat = false
}

func (p *partitionReplay) fault(e deliveryEvent, text string) {
	p.report.faults = append(p.report.faults, fmt.Sprintf("%s: %s partition %d, offset %d, %s", e.member, e.kind, e.partition, e.offset, text))
}

func TestDeliveryReport(t *testing.T) {
	event := func(member string, kind deliveryKind, offset int64) deliveryEvent {
		return deliveryEvent{kind: kind, member: member, topic: "t", offset: offset}
	}
	takeOver := event("b", assigned, -1)
	handOver := event("a", revoked, -1)
	for name, c := range map[string]struct {
		events            []deliveryEvent
		skipped, repeated int64
		faults            int
	}{
		"handover":    {events: []deliveryEvent{handOver, takeOver, event("b", processed, 1)}},
		"gap":         {events: []deliveryEvent{handOver, takeOver, event("b", processed, 3)}, skipped: 2},
		"repeat":      {events: []deliveryEvent{handOver, takeOver, event("b", processed, 0)}, repeated: 1, faults: 1},
		"kill":        {events: []deliveryEvent{event("a", killed, -1), takeOver, event("b", processed, 0)}, repeated: 1},
		"two owners":  {events: []deliveryEvent{takeOver}, faults: 1},
		"late record": {events: []deliveryEvent{handOver, event("a", processed, 1)}, faults: 1},
	} {
		log := deliveryLog{events: append([]deliveryEvent{event("a", assigned, -1), event("a", processed, 0)}, c.events...)}
		if got := log.report("t", 1); got.skipped != c.skipped || got.repeated != c.repeated || len(got.faults) != c.faults {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
