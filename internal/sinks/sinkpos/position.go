// Package sinkpos keeps the position of a sink in a Kafka partition, and blocks the partition when the log no longer fits
// that position. Packages sink and sqlsink supply the storage, so this package must import no database driver.
//
// A position has the next offset, the topic's id and partition count, and the end offsets of recent leader epochs. The
// epochs are verified against the log at each start, and whenever a new epoch begins. An offset that differs from the end
// of the last epoch shows that an operator has moved it.
package sinkpos

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
)

// maxEpochs bounds Position.Epochs, so that a position fits into a SQL checkpoint.
const maxEpochs = 8

// Source identifies the log that an offset belongs to.
type Source struct {
	Topic      string
	Partition  int32
	Partitions int    // 0 if the sink ignores the partition count
	TopicID    string // in hexadecimal
	// Truncations has the offset of each accepted truncation and each backward seek. A key's older offset beyond it is void.
	Truncations []int64
}

// SamePartition reports whether both sources name the same topic and partition.
func (s Source) SamePartition(o Source) bool { return s.Topic == o.Topic && s.Partition == o.Partition }

// Position is what a sink stores with its effects. Copies share memory, so its slices and pointers are never written to.
type Position struct {
	Source
	// Cluster is a hash of the cluster's id. A stored position can lack it.
	Cluster string
	// Former is a hash of the group whose positions this group continues, or "".
	Former string
	// Next is the offset of the next record.
	Next int64
	// Epochs says how far the sink has read in each recent leader epoch, as kafka.Partition.Verify expects it. The last
	// offset equals Next, unless an operator has moved Next. A stored position can lack it.
	Epochs []kgo.EpochOffset
	Block  Block
	// Decision is stored once per partition, not per key.
	Decision Decision
	// Rejections counts the records before Next that were rejected. The sink maintains it, and only if it has a limit. A Reader
	// ignores it.
	Rejections blame.Count
	// Unapplied is not stored. A listing of positions sets it if the last records are committed to a journal, but not yet visible.
	Unapplied bool
	// rewound is the offset to which a fetch fell back, until it has been compared with the log. An offset at or below the
	// start of the log means that the fetch could not locate the truncation.
	rewound *int64
}

// Block is a change that has not been accepted, with the facts that the log may not show later.
type Block struct {
	Kind       Kind   // "" if the partition is not blocked
	Diverged   *int64 // the lowest offset at which the log was seen to be truncated
	Partitions int    // the highest partition count seen
	Reached    int64  // the offset of another group, for Returned
}

// Before returns the position at an earlier offset of the same batch.
func (p Position) Before(offset int64) Position {
	p.Next = offset
	p.Epochs = slices.Clone(p.Epochs)
	for i := range p.Epochs {
		p.Epochs[i].Offset = min(p.Epochs[i].Offset, offset)
	}
	return p
}

// Short drops the cluster, the decision, and all but the last epoch and its start, for a position that is stored once per key.
func (p Position) Short() Position {
	p.Epochs = p.Epochs[max(0, len(p.Epochs)-2):]
	p.Decision = Decision{}
	p.Cluster = ""
	return p
}

// Replaced reports whether the record's leader epoch shows that the sink read another record at its offset.
func (p Position) Replaced(r *kgo.Record) bool {
	i := slices.IndexFunc(p.Epochs, func(e kgo.EpochOffset) bool { return r.Offset < e.Offset })
	switch {
	case i < 0 || p.Epochs[i].Epoch < 0 || r.LeaderEpoch < 0:
		return false
	case i == 0: // stands for all earlier epochs too
		return r.LeaderEpoch > p.Epochs[i].Epoch
	}
	return r.LeaderEpoch != p.Epochs[i].Epoch
}

func (p Position) lastRead() kgo.EpochOffset { return p.Epochs[len(p.Epochs)-1] }

// advance moves past records of one leader epoch.
func (p *Position) advance(to kgo.EpochOffset) {
	kept := p.Epochs
	if len(kept) > 1 && p.lastRead().Epoch == to.Epoch { // the first element says where reading began
		kept = kept[:len(kept)-1]
	}
	kept = kept[max(0, len(kept)+1-maxEpochs):]
	p.Epochs = append(slices.Clip(kept), to)
	p.Next = to.Offset
}

// seek moves to an offset that the sink has not reached by reading.
func (p *Position) seek(offset int64) {
	p.Next = offset
	p.Epochs = []kgo.EpochOffset{{Epoch: -1, Offset: offset}}
}
