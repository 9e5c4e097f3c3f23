package cassandra

import (
	"context"

	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
)

// A process's first takeover and first write on a node have that node prepare all their statements at once, beside their first request.
// Preparing them at the start instead would need every statement on every node.

// prepareTakeover returns the stop of cqlclient.Client.PrepareAhead.
func (w *Writer) prepareTakeover(ctx context.Context) (stop func()) {
	table := w.table.Load()
	readFence := table.stmts.selectFence
	if table.probe != nil {
		readFence = table.stmts.returnFence
	}
	texts := []string{table.stmts.raiseToken.CQL, table.stmts.initToken.CQL, readFence.CQL}
	if j := w.f.journal; j != nil {
		texts = append(texts, j.initToken, j.initSequence, j.readHead, sysschema.SelectClock)
	}
	return w.f.client.PrepareAhead(ctx, w.route, texts...)
}

// prepareFirstWrite does nothing for a writer's later writes.
func (w *JournalWriter) prepareFirstWrite(ctx context.Context) (stop func()) {
	if w.hasWritten.Swap(true) {
		return func() {}
	}
	texts := []string{sysschema.SelectSchemaVersion, w.log.table.Load().stmts.advance.CQL, w.j.texts.invalid, w.j.texts.setEntry, w.j.texts.setApplied}
	return w.j.log.client.PrepareAhead(ctx, w.route, append(texts, sysschema.SelectsOfTable...)...)
}
