package sinkctl

import "fmt"

// LastOffset is the group's offset as a Worker without state last knew it. Each owner copies it from the previous status, so it outlasts
// the group's offsets. The zero value means that the partition is not known to have had an offset.
type LastOffset struct {
	TopicID string `json:"topic_id"`
	Next    int64  `json:"next"`
	// Final is as in LastState.
	Final bool `json:"final,omitempty"`
}

// LastOffsetOf returns that of a partition's last status. If that status has only a position, the result is never final.
func LastOffsetOf(log Log, partition string) LastOffset {
	s := StatusOf(log, partition)
	switch {
	case s == nil, !s.Worker, s.External:
		return LastOffset{}
	case s.LastOffset.Final, s.Position == nil, s.Position.Next == 0:
		return s.LastOffset
	}
	return LastOffset{TopicID: s.Position.TopicID, Next: s.Position.Next}
}

// LostOffsetChange returns the block of a partition whose offset is gone, and was at least last.
func LostOffsetChange(partition string, last int64) *Change {
	advice := fmt.Sprintf("the offset of %s was at least %d, and accepting that repeats the output of any later records that were processed; "+
		"to avoid that, find the last processed record in your output, and seek past it", partition, last)
	return &Change{Kind: LostOffset, Next: last, Advice: advice}
}
