package sinkpos

import (
	"slices"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// Kind says what has changed. Its values are stored.
type Kind string

// The kinds of changes. Package sink describes them.
const (
	Expired       Kind = sinkctl.Expired
	Truncated     Kind = sinkctl.Truncated
	Recreated     Kind = sinkctl.Recreated
	Repartitioned Kind = sinkctl.Repartitioned
	OtherCluster  Kind = sinkctl.OtherCluster // A position stores it as Recreated.

	// Only an operator can accept these.
	Missing    Kind = sinkctl.Missing
	OtherGroup Kind = sinkctl.OtherGroup
	Returned   Kind = sinkctl.Returned
)

// Change is one difference between a position and the log.
type Change struct {
	Kind       Kind
	Was, Is    Source
	Stored     int64
	Next       int64 // where the sink continues if the change is accepted
	Translated bool  // Next is the group's offset, which came from the other cluster.
	// Groups is as in sinkctl.Change. Inspect does not set it.
	Groups map[string]int64
}

// observation is what the brokers say about a position.
type observation struct {
	source      Source
	start, end  int64
	common      int64  // the log agrees with Position.Epochs up to this offset
	epoch       int32  // a leader epoch that the brokers confirm for common, or -1
	cluster     string // as in Position
	groupOffset int64  // -1 if there is none
	mirrored    bool   // groupOffset was committed on another cluster
}

// note adds an observation to the facts in p.Block.
func (p *Position) note(log observation) {
	if p.TopicID != log.source.TopicID {
		return
	}
	p.Cluster = log.cluster
	read := p.lastRead().Offset
	located := log.common < read
	if located {
		p.noteDivergence(log.common)
	}
	if p.rewound != nil && log.start < read && (*p.rewound > log.start || !located) {
		p.noteDivergence(max(log.start, *p.rewound))
	}
	p.rewound = nil
	if len(p.Epochs) == 1 && (!located || p.Epochs[0].Epoch < 0) { // adopt an epoch that this cluster knows
		p.Epochs = slices.Clone(p.Epochs)
		p.Epochs[0].Epoch = log.epoch
	}
	p.Block.Partitions = max(p.Block.Partitions, log.source.Partitions) // a lower count is stale metadata
}

func (p *Position) noteDivergence(offset int64) {
	if p.Block.Diverged == nil || offset < *p.Block.Diverged {
		p.Block.Diverged = &offset
	}
}

// Moved reports whether an operator has changed the offset in the database.
func (p Position) Moved() bool { return len(p.Epochs) > 0 && p.lastRead().Offset != p.Next }

// followMove adopts an offset that an operator has set. An offset within the log answers an expiry or a truncation.
func (p *Position) followMove(log observation) {
	p.seek(p.Next)
	p.Block.Kind = ""
	if p.Block.Diverged != nil && p.Next <= log.end {
		p.acceptDivergence()
	}
}

func (p *Position) acceptDivergence() {
	p.Truncations = append(slices.Clip(p.Truncations), *p.Block.Diverged)
	p.Block.Diverged = nil
}

// firstChange returns the change to decide next, or nil. The observation must have been noted.
func (p Position) firstChange(log observation) *Change {
	change := func(kind Kind, next int64) *Change {
		return &Change{Kind: kind, Was: p.Source, Is: log.source, Stored: p.Next, Next: next}
	}
	switch {
	case p.TopicID != log.source.TopicID:
		return p.topicChange(log)
	case p.Block.Kind == Missing:
		return change(Missing, max(p.Next, log.start))
	case p.Block.Kind == OtherGroup:
		return change(OtherGroup, max(log.groupOffset, log.start))
	case p.Block.Kind == Returned:
		return change(Returned, p.Block.Reached)
	case p.Block.Diverged != nil:
		return change(Truncated, *p.Block.Diverged)
	case p.Next < log.start || p.Block.Kind == Expired:
		return change(Expired, max(p.Next, log.start))
	case p.Partitions != p.Block.Partitions:
		log.source.Partitions = p.Block.Partitions
		return change(Repartitioned, p.Next)
	}
	return nil
}

// topicChange tells a recreated topic from a copy on another cluster.
// For a position without a cluster, only a mirrored log is a copy.
func (p Position) topicChange(log observation) *Change {
	c := &Change{Kind: OtherCluster, Was: p.Source, Is: log.source, Stored: p.Next, Next: log.start}
	switch {
	case p.Cluster == log.cluster, p.Cluster == "" && !log.mirrored:
		c.Kind = Recreated
	case log.start <= log.groupOffset && log.groupOffset <= log.end:
		c.Next = log.groupOffset
		c.Translated = log.mirrored
	}
	return c
}

// accept removes one change. Others may remain. epoch is that of the observation.
func (p *Position) accept(c Change, epoch int32) {
	p.Block.Kind = ""
	switch c.Kind {
	case Recreated, OtherCluster:
		*p = Position{Source: p.Source, Decision: p.Decision, Former: p.Former}
		p.TopicID = c.Is.TopicID
		p.Truncations = nil
		p.seek(c.Next)
	case Expired, Returned:
		p.seek(c.Next)
	case Missing:
		p.Block.Diverged = nil // The database has nothing that could have diverged.
		p.seek(c.Next)
	case Truncated:
		p.acceptDivergence()
		p.seek(c.Next)
		p.Epochs[0].Epoch = epoch // reveals another truncation during the decision
	case Repartitioned:
		p.Partitions = c.Is.Partitions
	}
}
