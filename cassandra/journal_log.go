package cassandra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// The journal table has one partition for each name, with these rows:
//
//	'applied'  entry_id of the last entry that is fully applied
//	'entry'    the last committed entry, its entry_id, and the checkpoint
//	'op/<id>'  one for each operation id
//	'refused'  for operators: entry_id of the last blocked entry, and its error's text in the entry column
//	'scan/1/…' in the first partition only: the record of a recent scan, with a TTL; see journal_scan.go
//
// An entry's id is its last write timestamp. The rows 'applied' and 'refused' get plain writes, with the id as the timestamp,
// so a late write cannot move them back. So do the bytes of a large entry; see journal_stage.go. 'applied' sorts first, so
// a SELECT of the fence reads no entry and no expired ids.

// CreateJournalTable returns the statement that creates tenure_journal. Whoever can write that table can make the next owner change
// JournalConfig.Tables, so protect it like them. It also keeps the values of each journal's last write.
//
// With a [Client], prefer [Client.Journal], which executes this statement if the table is missing.
func CreateJournalTable(keyspace string) string {
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s.%s (journal text, item text, entry_id bigint, entry blob, checkpoint text, "+
		"%s bigint, %s uuid, %s bigint STATIC, %s bigint STATIC, %s uuid STATIC, PRIMARY KEY (journal, item))",
		cqlclient.Quote(keyspace), cqlname.JournalTable, opTokenColumn, opBatchColumn, cqlname.FenceColumn, cqlname.FenceSeqColumn, cqlname.FenceBatchColumn)
}

type journalTexts struct {
	setEntry, setCheckpoint, setApplied, setRefused, invalid string
	stageEntry, setEntryID, readLastBatch                    string
	readAll, readHead, readRefused, readToken, readNames     string
	readHeads, readFirstName, readScan, setScan              string
	initToken, initSequence                                  string // see installInEmptyJournal
}

func newJournalTexts(keyspace string) journalTexts {
	table := cqlclient.Quote(keyspace) + "." + cqlname.JournalTable
	rows := " FROM " + table + " WHERE journal = ? AND item <= 'entry'"
	return journalTexts{
		setEntry:      "UPDATE " + table + " USING TTL 0 SET entry_id = ?, entry = ? WHERE journal = ? AND item = 'entry'",
		stageEntry:    "UPDATE " + table + " USING TTL 0 AND TIMESTAMP ? SET entry = ? WHERE journal = ? AND item = 'entry'",
		setEntryID:    "UPDATE " + table + " USING TTL 0 SET entry_id = ? WHERE journal = ? AND item = 'entry'",
		readLastBatch: fmt.Sprintf("SELECT %s, WRITETIME(%[1]s) AS write_time FROM %s WHERE journal = ? LIMIT 1", cqlname.FenceBatchColumn, table),
		setCheckpoint: "UPDATE " + table + " USING TTL 0 SET checkpoint = ? WHERE journal = ? AND item = 'entry'",
		setApplied:    "UPDATE " + table + " USING TTL 0 AND TIMESTAMP ? SET entry_id = ? WHERE journal = ? AND item = 'applied'",
		setRefused:    "UPDATE " + table + " USING TIMESTAMP ? SET entry_id = ?, entry = ? WHERE journal = ? AND item = 'refused'",
		readRefused:   "SELECT entry_id, entry FROM " + table + " WHERE journal = ? AND item = 'refused'",
		readToken:     "SELECT " + cqlname.FenceColumn + " FROM " + table + " WHERE journal = ? LIMIT 1",
		readNames:     "SELECT DISTINCT journal FROM " + table,
		readFirstName: "SELECT DISTINCT journal FROM " + table + " LIMIT 1",
		readHeads:     "SELECT journal, item, entry_id FROM " + table + " PER PARTITION LIMIT 2",
		readScan:      "SELECT item FROM " + table + " WHERE journal = ? AND item = ?",
		setScan:       "INSERT INTO " + table + " (journal, item) VALUES (?, ?) USING TTL ?",
		readAll:       "SELECT item, entry_id, checkpoint, entry" + rows,
		readHead:      "SELECT item, entry_id, checkpoint" + rows,
		initToken:     "UPDATE " + table + " USING TTL 0 SET fence = ? WHERE journal = ? AND item = 'applied' IF fence = null AND entry_id = null",
		initSequence:  "UPDATE " + table + " USING TTL 0 SET fence_seq = 0 WHERE journal = ? AND item = 'entry' IF entry_id = null AND checkpoint = null",
		invalid:       "UPDATE " + table + " USING TTL ? AND TIMESTAMP 1 SET entry_id = null WHERE journal = 'dry run' AND item = 'dry run'",
	}
}

type journalRow struct {
	name, item, checkpoint string
	id, token              int64
	entry                  []byte
}

func (r *journalRow) destinations() map[string]any {
	return map[string]any{"journal": &r.name, "item": &r.item, "entry_id": &r.id, "checkpoint": &r.checkpoint, "entry": &r.entry, cqlname.FenceColumn: &r.token}
}

// journalState is the 'entry' row and the id in the 'applied' row.
type journalState struct {
	journalRow
	applied int64
}

func (j *Journal) route(name string) cqlclient.Route {
	return cqlclient.Route{Keyspace: j.cfg.Keyspace, Key: []byte(name)}
}

func (j *Journal) readState(ctx context.Context, name, cql string, level cqlclient.Consistency) (journalState, error) {
	res, err := sysschema.Read(ctx, j.log.admin().Reader, j.route(name), level, (*journalRow).destinations, cqlclient.Statement{CQL: cql, Args: []any{name}})
	return stateOf(res.Rows), err
}

// readWithEntry makes one attempt to read the state and the entry's bytes, linearizably. Their size is unknown, so the read takes
// as much room as a large write.
func (j *Journal) readWithEntry(ctx context.Context, name string) (journalState, error) {
	var res cqlclient.Result[journalRow]
	client := j.log.client
	read := cqlclient.Statement{CQL: j.texts.readAll, Args: []any{name}}
	err := j.paced(ctx, j.log.cfg.RequestTimeout, cqlclient.MinBytesInFlight, func(ctx context.Context) (err error) {
		res, err = cqlclient.Read(ctx, client, j.route(name), client.Serial(), (*journalRow).destinations, read)
		return err
	})
	return stateOf(res.Rows), cqlclient.Explain(err)
}

func stateOf(rows []journalRow) (s journalState) {
	for _, r := range rows {
		if r.item == "applied" {
			s.applied = r.id
		} else {
			s.journalRow = r
		}
	}
	return s
}

// readHead reads the state without the entry, at quorum.
func (j *Journal) readHead(ctx context.Context, name string) (journalState, error) {
	_, err := j.log.partitionKey(name)
	if err := errors.Join(checkContext(ctx), err); err != nil {
		return journalState{}, err
	}
	return j.readState(ctx, name, j.texts.readHead, j.log.client.Quorum)
}

func (j *Journal) markApplied(ctx context.Context, name string, id int64) error {
	return j.send(ctx, j.route(name), j.markStatement(name, id))
}

func (j *Journal) markStatement(name string, id int64) cqlclient.Statement {
	return cqlclient.Statement{CQL: j.texts.setApplied, Args: []any{id, id, name}}
}

// send makes one attempt at a plain write. Its error never matches ErrStatement.
func (j *Journal) send(ctx context.Context, r cqlclient.Route, stmts ...cqlclient.Statement) error {
	return j.sendIf(ctx, func() error { return nil }, r, stmts, 0)
}

// sendIf is send with a check, which runs after the write has waited for room. If the check fails, nothing is sent. The write
// takes at least load bytes of room.
func (j *Journal) sendIf(ctx context.Context, check func() error, r cqlclient.Route, stmts []cqlclient.Statement, load int) error {
	timeout := cqlclient.BatchTimeout(j.log.cfg.RequestTimeout, stmts)
	return j.paced(ctx, timeout, max(load, cqlclient.Size(stmts)), func(ctx context.Context) error {
		if err := check(); err != nil {
			return err
		}
		return j.log.client.Write(ctx, r, stmts...)
	})
}

// paced is cqlclient.Client.Paced. Its timeout does not look like the caller's deadline.
func (j *Journal) paced(ctx context.Context, timeout time.Duration, bytes int, send func(context.Context) error) error {
	err := j.log.client.Paced(ctx, timeout, bytes, send)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return fmt.Errorf("%w within JournalConfig.RequestTimeout = %v", cqlclient.ErrNoAnswer, j.log.cfg.RequestTimeout)
	}
	return err
}

// Checkpoint reads the last acknowledged checkpoint of a journal without taking it over, for monitoring. It is "" if there
// is none. See [JournalWriter.WriteCheckpoint].
func (j *Journal) Checkpoint(ctx context.Context, name string) (string, error) {
	s, err := j.readHead(ctx, name)
	if err != nil {
		return "", fmt.Errorf("reading journal %.60q: %w", name, err)
	}
	return s.checkpoint, nil
}

// discard marks an entry as applied. It needs no tenure, and repeating it changes nothing.
func (j *Journal) discard(ctx context.Context, name string, entry int64) error {
	s, err := j.readHead(ctx, name)
	switch {
	case err != nil:
	case entry <= 0 || entry != s.id && entry > s.applied:
		err = ownership.Invalid("entry", entry, "must be the journal's blocked entry", "pass the Journal and Entry of a BlockedError")
	default:
		err = j.markApplied(ctx, name, entry)
	}
	if err != nil {
		return fmt.Errorf("discarding an entry of journal %.60q: %w", name, err)
	}
	return nil
}
