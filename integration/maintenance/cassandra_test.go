//go:build linux

package maintenance

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

var keyspace = cluster.RunName("maintenance")

// The leader writes through a journal, and the holders of the lock through a fence.
const (
	journalledTable = "leader_writes"
	fencedTable     = "lock_writes"
)

type cassandraBackend struct{}

func (cassandraBackend) port() string { return "9042" }

func (cassandraBackend) open(ctx context.Context, s settings) (_ *client, err error) {
	driver := gocql.NewCluster(s.contactPoints...)
	driver.DisableInitialHostLookup = s.noHostLookup
	driver.Logger = slog.NewLogLogger(s.log.Handler(), slog.LevelWarn)
	if s.dial != nil {
		driver.Dialer = s.dial
	}
	cfg := cassandra.Config{Keyspace: keyspace, Replication: map[string]int{"datacenter1": 3}, Owner: s.owner, Hooks: s.hooks}
	db, err := cassandra.Open(ctx, driver, cfg)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, db.Close(context.WithoutCancel(ctx)))
		}
	}()
	if err := db.ChangeSchema(ctx, schema()...); err != nil {
		return nil, err
	}
	journal, err := db.Journal(ctx, journalledTable)
	if err != nil {
		return nil, err
	}
	fenced, err := db.Fence(ctx, fencedTable)
	if err != nil {
		return nil, err
	}
	shards, err := cassandra.Shards(ctx, db.Session(), cfg)
	if err != nil {
		return nil, err
	}
	takeOver := func(ctx context.Context, t *ownership.Tenure) (writer, error) {
		if t.Resource() == s.service.leader() {
			w, err := journal.TakeOver(ctx, t, t.Resource())
			return insertInto(journalledTable, t.Resource(), w), err
		}
		w, err := fenced.TakeOver(ctx, t, t.Resource())
		return insertInto(fencedTable, t.Resource(), w), err
	}
	return &client{Ownership: db, shards: shards, takeOver: takeOver}, nil
}

// schema returns the statements of the service's tables. Their ids make them two hours old, because a process refuses a new
// table while one node is down and the others have different versions.
func schema() []string {
	withOldID := func(create string) string {
		return create + " WITH ID = " + gocql.UUIDFromTime(time.Now().Add(-2*time.Hour)).String()
	}
	return []string{
		withOldID(cassandra.CreateJournalTable(keyspace)),
		withOldID(createTable(journalledTable)),
		withOldID(createTable(fencedTable)),
		cassandra.AddColumns(keyspace, fencedTable),
	}
}

func createTable(table string) string {
	return "CREATE TABLE IF NOT EXISTS " + keyspace + "." + table + " (resource text, id bigint, PRIMARY KEY (resource, id))"
}

// A statementWriter is the writer of a fence or of a journal.
type statementWriter interface {
	Write(context.Context, ...cassandra.Statement) (fence.Verdict, error)
	Settle(context.Context, error) (fence.Verdict, error)
}

func insertInto(table, resource string, w statementWriter) writer {
	insert := "INSERT INTO " + keyspace + "." + table + " (resource, id) VALUES (?, ?)"
	write := func(ctx context.Context, id writeID) (fence.Verdict, error) {
		return w.Write(ctx, cassandra.CQL(insert, resource, int64(id)))
	}
	return writer{write: write, settle: w.Settle}
}

// readBack reads at ALL, in place of the repair that Cassandra requires after a replacement.
func (cassandraBackend) readBack(ctx context.Context, hosts []string, s service) ([]writeID, error) {
	session, err := gocql.NewCluster(hosts...).CreateSession()
	if err != nil {
		return nil, err
	}
	defer session.Close()
	var ids []writeID
	for table, resource := range map[string]string{journalledTable: s.leader(), fencedTable: s.lock()} {
		query := session.Query("SELECT id FROM "+keyspace+"."+table+" WHERE resource = ? AND id > 0", resource)
		rows := query.WithContext(ctx).Consistency(gocql.All).Iter()
		for id := writeID(0); rows.Scan(&id); {
			ids = append(ids, id)
		}
		if err := rows.Close(); err != nil {
			return nil, err
		}
	}
	return ids, nil
}
