package worker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Config is a valid kafka.WorkerConfig with its defaults.
type Config struct {
	// These fields are described in kafka.WorkerConfig.
	Group                    string
	Topics                   []string
	Timing                   ownership.Timing
	Hooks                    ownership.Hooks
	Work                     func(context.Context, *Partition) error
	Handle                   callback
	OnTimer                  callback
	Concurrency              int
	MaxAttempts              int
	DeadLetterTopic          string
	MaxConsecutiveRejections int
	StateTopic               string
	MaxStateBytes            int64
	CoPartitioned            bool
	ExternalOffsets          bool
	MaxBatch                 int

	// Pattern selects the topics if Topics is empty. It is nil otherwise.
	Pattern *kafkaname.Pattern
	// Aligned means that the Worker has state or a join, so all its topics need the same number of partitions.
	Aligned bool
	// Owned are the topics whose partitions have tenures. Joined are the other Topics, which follow the assignment of the first.
	Owned, Joined []string

	// NewTarget lets a sink replace Work and Handle. It is nil otherwise.
	NewTarget partition.NewTarget[*Partition]
	// OnFailure asks kafka.WorkerConfig.OnFailure whether to release the partition.
	OnFailure func(*Partition, supervise.Failure) (giveUp bool)
	// NewRecordError returns a *kafka.RecordError.
	NewRecordError func(*kgo.Record, error) error
	// NewWriter returns a *kafka.Writer. It is called once for each takeover, so Work gets the same pointer until the next one.
	NewWriter func(*txn.Writer) any
}

// Connections are opened and closed by package kafka.
type Connections struct {
	Base      *mode.Base
	Client    *txnclient.Client
	Fetcher   *fetch.Fetcher
	Fence     *txn.Fence        // nil without transactions
	Changelog *changelog.Reader // nil without state
}
