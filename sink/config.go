package sink

import (
	"cmp"
	"errors"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Config names the source topics and the target tables.
type Config struct {
	// Kafka describes the consumer group and its topics.
	Kafka kafka.Config
	// Client holds the franz-go options, as for [kafka.NewWorker]. The default isolation level is read_committed. A new sink starts at
	// the group's offset, or else at kgo.ConsumeStartOffset, which is the start of the log by default. If the journal has another
	// group's position for its topics, it first waits for an operator.
	Client []kgo.Opt
	// MaxBufferedBytes is the memory budget for fetched records, as in [kafka.WorkerConfig]. Default 256 MiB.
	MaxBufferedBytes int64
	// Session comes from [cassandra.Connect]. Keep it open until Run has returned.
	Session *gocql.Session
	// Journal selects the journal layout, in which a record may write any partitions of Journal.Tables. It needs the table
	// of [cassandra.CreateJournalTable]. Set both Journal and Table to migrate a running sink; docs/operations/changes.md has the steps.
	Journal cassandra.JournalConfig
	// Table is the target of the co-located and keyed layouts. It needs the columns of [cassandra.AddColumns] and
	// [AddColumns]. Retention and Observe must not be set. Prefer Journal, unless you need IF conditions or readers must
	// never see part of a record's statements.
	//
	// If the Hooks of Journal or Table have no OnTrouble, Kafka.Hooks get those events.
	Table cassandra.FenceConfig

	// Partition maps a Kafka partition to a partition key of Table. The mapping must be one-to-one and must never
	// change. Default, for a single topic: the Kafka partition's number. With a journal it only supplies State.Key.
	Partition func(topic string, partition int32) []any
	// Key selects the keyed layout. It returns the partition key of Table that a record writes to, or nil to ignore the
	// record. Records with the same key must be in the same Kafka partition. It needs the table of [CreateOffsetTable].
	// The sink keeps the result, so Key must not reuse a buffer. r is a copy, as in [Apply], which does not see its changes.
	//
	// With a journal, Key only divides the state of [RunStateful]: Load is called for each key when it is needed. Pass State.Key to
	// [State.Query], so that keys that Cassandra treats as equal share one state.
	Key func(r *kgo.Record) []any

	// Reject handles a record that cannot be written: Apply or Key failed on it, its key or values are invalid, its
	// write is too large, or its condition does not hold. Outages, permissions, schema disagreement and
	// [cassandra.ErrStatementText] never reach Reject. Kafka.Hooks get [ErrRejected] for each record that it handles.
	//
	// r is a copy as in [Apply], without the changes of Apply or Key.
	//
	// The returned statements, if any, are written instead of the record's and under the same rules; in the
	// keyed layout a record without a valid key can have none.
	//
	// An error blocks the partition, and the record is retried with backoff. That is
	// also the default. Reject can be called concurrently, and more than once for a record.
	Reject func(r *kgo.Record, err error) ([]cassandra.Statement, error)
	// MaxConsecutiveRejections limits the loss in an outage that looks like bad records. In each partition, a rejection without
	// [ErrBadRecord] adds one to a count, and three successes take one off. At the limit, the next failing record blocks the
	// partition with [ErrTooManyRejections] and is retried until it succeeds. The count is stored with the offset.
	// Default 10; math.MaxInt means no limit.
	MaxConsecutiveRejections int
	// Accept decides whether a partition continues after a [Change]. Default: it stays blocked until an operator runs
	// "tenure sink accept" or "tenure sink seek". With Kafka.TopicPattern, the default accepts [Recreated] and reports it to OnTrouble.
	Accept func(Change) bool
}

func (c Config) validate() error {
	var faults []error
	if c.Table.Retention != 0 {
		faults = append(faults, ownership.Invalid("Table.Retention", c.Table.Retention, "must be 0", "the sink deduplicates by offset and needs no operation ids"))
	}
	if c.Table.Observe {
		faults = append(faults, ownership.Invalid("Table.Observe", true, "must be false", "exactly-once writes need an enforcing fence"))
	}
	if c.Key != nil && c.Partition != nil {
		faults = append(faults, ownership.Invalid("Key", "set", "must not be set together with Partition", "choose one of the layouts"))
	}
	severalTopics := len(c.Kafka.Topics) > 1 || c.Kafka.TopicPattern != ""
	if c.Key == nil && c.Partition == nil && severalTopics && c.hasTable() {
		faults = append(faults, ownership.Invalid("Partition", "nil", "must be set for more than one topic or a TopicPattern", "return a partition key for each topic and partition"))
	}
	return errors.Join(faults...)
}

func (c Config) withDefaults() Config {
	if c.Partition == nil {
		c.Partition = func(_ string, partition int32) []any { return []any{partition} }
	}
	c.Table.Hooks = c.withTroubleHooks(c.Table.Hooks)
	c.Journal.Hooks = c.withTroubleHooks(c.Journal.Hooks)
	c.Kafka.Hooks = hookutil.Resolve(c.Kafka.Hooks)
	return c
}

func (c Config) hasJournal() bool { return c.Journal.Keyspace != "" || len(c.Journal.Tables) > 0 }

func (c Config) hasTable() bool {
	return c.Table.Keyspace != "" || c.Table.Table != "" || !c.hasJournal()
}

func (c Config) maxBatch() int {
	if c.hasTable() && c.Key != nil {
		return keyedBatch
	}
	return journalBatch
}

// journalBatch is the number of records that can fill one journal entry.
const journalBatch = 2000

func (c Config) requestTimeout() time.Duration {
	return cmp.Or(max(c.Journal.RequestTimeout, c.Table.RequestTimeout), 2*time.Second)
}

// withTroubleHooks adds the OnTrouble and OnRecovery methods of Kafka.Hooks to hooks that have no OnTrouble.
func (c Config) withTroubleHooks(hooks ownership.Hooks) ownership.Hooks {
	if hooks == nil && c.Kafka.Hooks == nil {
		return hookutil.Resolve(nil)
	}
	for _, h := range hooks {
		if _, ok := h.(ownership.HookTrouble); ok {
			return hooks
		}
	}
	added := ownership.Hooks{}
	ownership.Each(c.Kafka.Hooks, func(h ownership.HookTrouble) { added = append(added, struct{ ownership.HookTrouble }{h}) })
	ownership.Each(c.Kafka.Hooks, func(h ownership.HookRecovery) { added = append(added, struct{ ownership.HookRecovery }{h}) })
	return append(added, hooks...)
}
