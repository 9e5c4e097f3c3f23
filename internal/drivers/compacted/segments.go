package compacted

import (
	"strconv"
	"time"
)

// The settings that limit what a reader of a whole topic reads besides the live records.
const (
	SegmentBytes       = "segment.bytes"
	SegmentMillis      = "segment.ms"
	TombstoneRetention = "delete.retention.ms"
)

const (
	smallSegment = 16 << 20
	largeSegment = 128 << 20 // Several vendors' defaults are just below it.
)

// A Limit is a setting for which a lower value keeps a topic shorter.
type Limit struct {
	Name   string
	Values []int64 // The best first. The others are for brokers whose policy refuses it.
}

// Best returns the setting as Kafka's tools take it.
func (l Limit) Best() string { return l.Name + "=" + strconv.FormatInt(l.Values[0], 10) }

// ExceededBy reports whether a topic's setting is known, and above all of the limit's values.
func (l Limit) ExceededBy(settings map[string]string) bool {
	return exceeds(settings[l.Name], l.Values[len(l.Values)-1])
}

func exceeds(setting string, limit int64) bool {
	value, err := strconv.ParseInt(setting, 10, 64)
	return err == nil && value > limit
}

var (
	segmentSize = Limit{SegmentBytes, []int64{smallSegment, 4 * smallSegment}} // Confluent Cloud requires 50 MiB.
	segmentAge  = Limit{SegmentMillis, []int64{time.Hour.Milliseconds()}}
	tombstones  = Limit{TombstoneRetention, []int64{(10 * time.Minute).Milliseconds()}}
)

// SmallSegments are for a topic that every process reads whole. Brokers never compact the newest segment, and by default begin
// another only after 1 GiB or a week.
func SmallSegments() []Limit { return []Limit{segmentSize, segmentAge} }

// ShortLog is SmallSegments for a topic whose tombstones need not stay for the default of a day.
func ShortLog() []Limit { return append(SmallSegments(), tombstones) }

// ClaimsLimits returns the limits of a new claims topic. Only the queue mode's readers can recover from a missed tombstone.
func ClaimsLimits(queueMode bool) []Limit {
	if queueMode {
		return ShortLog()
	}
	return SmallSegments()
}

// HasLargeSegments reports whether the known settings of a claims topic make starts slow. A limit on a segment's age is enough,
// except in the queue mode, whose locks can fill a large segment within that time.
func HasLargeSegments(settings map[string]string, queueMode bool) bool {
	return exceeds(settings[SegmentBytes], largeSegment) && (queueMode || segmentAge.ExceededBy(settings))
}
