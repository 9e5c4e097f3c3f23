package sink

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/kafka"
)

// position is a stored source and the offset of its next record. Both are null until a sink has written.
type position struct {
	source *string
	next   *int64
}

func at(source string, next int64) position { return position{&source, &next} }

func (p position) equal(o position) bool {
	return orZero(p.source) == orZero(o.source) && (p.next == nil) == (o.next == nil) && orZero(p.next) == orZero(o.next)
}

func (p position) String() string {
	if p.next == nil {
		return "no offset"
	}
	return fmt.Sprintf("offset %d of %s", *p.next, orZero(p.source))
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// source identifies the log that an offset belongs to. Its text is stored, so the format must not change.
type source struct {
	topic      string
	partition  int32
	partitions int
	topicID    string
	// The end of the log at each accepted truncation. A key's older offset beyond it refers to records that are gone.
	truncations []int64
}

func sourceOf(topic string, partition int32, l kafka.Log) source {
	return source{topic: topic, partition: partition, partitions: l.Partitions, topicID: fmt.Sprintf("%x", l.TopicID)}
}

const truncationPrefix = ", cut at "

func (s source) String() string {
	text := fmt.Sprintf("%s/%d of %d, topic id %s", s.topic, s.partition, s.partitions, s.topicID)
	for _, end := range s.truncations {
		text += fmt.Sprint(truncationPrefix, end)
	}
	return text
}

// parseSource is the inverse of String. Topic names contain no slash or space.
func parseSource(text string) (s source, ok bool) {
	s.topic, text, ok = strings.Cut(text, "/")
	parts := strings.Split(text, truncationPrefix)
	_, err := fmt.Sscanf(parts[0], "%d of %d, topic id %s", &s.partition, &s.partitions, &s.topicID)
	for _, p := range parts[1:] {
		end, parseErr := strconv.ParseInt(p, 10, 64)
		s.truncations, err = append(s.truncations, end), errors.Join(err, parseErr)
	}
	return s, ok && err == nil
}

func (s source) samePartition(o source) bool { return s.topic == o.topic && s.partition == o.partition }
