package sinkrun

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
)

// Database is the storage of a sink. Its methods are called concurrently.
type Database interface {
	// TakeOver fences out the previous owner of a partition.
	TakeOver(context.Context, *kafka.Partition) (Store, error)
	// Read returns the position of any partition without a takeover, or nil if there is none.
	Read(ctx context.Context, topic string, partition int32) (*sinkpos.Position, error)
	// List returns the wanted positions of all groups, by GROUP/TOPIC/NUMBER. It returns none if all groups share their positions.
	List(ctx context.Context, isWanted func(name string) bool) (map[string]sinkpos.Position, error)
	// Accept returns nil to accept a change, or else the error that blocks the partition.
	Accept(sinkpos.Change) error
	// Describe names the kind of a database's error, or returns "". It must not use the error's text.
	Describe(error) string
}

// Store is the storage of one partition, after a takeover. It is for one goroutine.
type Store interface {
	// Position returns the last position that is known to be stored, or nil if there is none.
	Position() (*sinkpos.Position, error)
	// WasUnfenced reports whether the takeover has found a position without a token.
	WasUnfenced() bool
	// Save stores a position.
	Save(context.Context, sinkpos.Position) error
	// Write stores the effects of at least one record, and end with the new count of rejections. It may store only a part of
	// them, with or without an error. Without one, it is called again with the rest.
	Write(ctx context.Context, records []*kgo.Record, end sinkpos.Position) error
}
