// Package sink writes the records of Kafka topics to Cassandra exactly once, through crashes, pauses, network partitions
// and rebalances.
//
//	func consume(ctx context.Context, session *gocql.Session, hostname string) error {
//		cfg := sink.Config{
//			Kafka:   kafka.Config{Group: "ledger", Topics: []string{"payments"}, Owner: hostname},
//			Client:  []kgo.Opt{kgo.SeedBrokers("10.0.0.1:9092")},
//			Session: session, // from cassandra.Connect
//			Journal: cassandra.JournalConfig{Keyspace: "app", Tables: []string{"ledger"}},
//		}
//		return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
//			const text = "INSERT INTO app.ledger (part, entry, amount) VALUES (?, ?, ?)"
//			insert := cassandra.CQL(text, r.Partition, r.Offset, string(r.Value))
//			return []cassandra.Statement{insert}, nil
//		})
//	}
//
// The one-time setup is [cassandra.CreateJournalTable]. [Run] creates a missing claims topic, as [kafka.NewWorker] does.
// [RunStateful] is for writes that depend on stored state, such as balances.
//
// # Guarantee
//
// The next offset is stored in Cassandra and commits atomically with the records' statements. A former owner's late writes are
// refused, so no record is applied twice. Side effects outside Cassandra can repeat.
//
// # Layouts
//
//   - Journal (Config.Journal): a record may write any partitions of several tables, whose schema stays unchanged. Only this
//     layout allows partition deletes, INSERT JSON and IN. It refuses IF and non-frozen lists.
//   - Co-located (Config.Table): each Kafka partition writes to one partition of one table, and up to 1,000 statements share a
//     lightweight transaction.
//   - Keyed (Config.Table and Config.Key): each key has its own partition of one table, with its own token and offset.
//     Each key in a batch costs a lightweight transaction, and keeps a static row that never expires.
//
// No layout can write counters. All records that change a row must come from one Kafka partition, and nothing else may write that
// row.
//
// # Failures
//
// A record that cannot be written blocks its partition until Config.Reject handles it, and so does a [Change] until Config.Accept
// allows it. All other errors are retried. The command "tenure status sink" shows what blocks a partition. The guide is
// docs/guides/sink.md.
package sink
