package cassandra

import (
	"context"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Paxos stores its update three times and returns it to the next transaction, so a large entry is staged: a plain quorum write
// stores its bytes, and the transaction commits only its id. The cells are the same either way, so every release can replay it.
//
// The plain write is not fenced. Its timestamp keeps it from replacing any entry that may still be replayed:
//
//  1. It is the write time of this writer's last transaction. Every later transaction of any owner has a higher one, and so has
//     every entry that is staged after such a transaction. So a late or stale write loses.
//  2. That transaction stored no entry's bytes, and no other entry is staged with its time. So no two entries tie.
//  3. Every earlier entry is applied, so nobody needs the bytes that it replaces. The same write marks the last of them again, so
//     whoever reads the new bytes also reads that mark. The first mark is not enough: a takeover may have seen it on one replica only.
//
// An entry that cannot be staged goes through Paxos, which is always safe.

const (
	// minStagedBytes is the size from which staging saves more than its two requests cost.
	minStagedBytes = 32 << 10
	// minPreparedBytes is the size from which it also saves more than an empty transaction costs.
	minPreparedBytes = 128 << 10
)

// stages is false under LOCAL_SERIAL. A data centre that takes over after a failure could have an entry's id without its bytes.
func (j *Journal) stages() bool { return j.log.cfg.Serial != gocql.LocalSerial }

// submit queues a call. It first commits an empty transaction if rule 2 would keep a large call from being staged.
func (w *JournalWriter) submit(ctx context.Context, bind func() (*call, error)) (fence.Verdict, error) {
	c, err := bind()
	if err != nil {
		return fence.NotApplied, err
	}
	if c.Bytes < minPreparedBytes || !w.j.stages() || w.mayStage.Load() {
		return w.log.submitBound(ctx, c, bind)
	}
	empty := &call{Size: groupcommit.Size{Rows: 1}, Value: write{journal: &journalWrite{}}}
	_, _ = w.log.queue.Submit(ctx, empty, nil) // a lasting failure fails the next call too
	return w.log.submit(ctx, bind)
}

// stage stores the bytes of an entry outside Paxos, and reports whether a quorum has them.
func (w *JournalWriter) stage(ctx context.Context, entry []byte) bool {
	if len(entry) < minStagedBytes || !w.j.stages() || !w.mayStage.Swap(false) || w.log.enforceHeld() != nil {
		return false
	}
	last, err := w.readLastBatch(ctx)
	if err != nil || last.id == nil || *last.id != w.log.lastBatch {
		return false
	}
	stmts := []cqlclient.Statement{{CQL: w.j.texts.stageEntry, Args: []any{last.writeTime, entry, w.name}}}
	if w.lastTimestamp > 0 {
		stmts = append(stmts, w.j.markStatement(w.name, w.lastTimestamp))
	}
	err = w.j.send(ctx, w.log.route, stmts...)
	return err == nil
}

// lastBatch is the last transaction that advanced the fence's sequence number.
type lastBatch struct {
	id        *cqlclient.UUID
	writeTime int64
}

func (b *lastBatch) destinations() map[string]any {
	return map[string]any{cqlname.FenceBatchColumn: &b.id, "write_time": &b.writeTime}
}

func (w *JournalWriter) readLastBatch(ctx context.Context) (lastBatch, error) {
	read := cqlclient.Statement{CQL: w.j.texts.readLastBatch, Args: []any{w.name}}
	res, err := sysschema.Read(ctx, w.j.log.admin().Reader, w.log.route, w.j.log.client.Quorum, (*lastBatch).destinations, read)
	if err != nil || len(res.Rows) == 0 {
		return lastBatch{}, err
	}
	return res.Rows[0], nil
}
