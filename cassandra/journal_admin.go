package cassandra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
)

// JournalAdmin inspects the journals of a keyspace without taking them over. It needs SELECT permission on tenure_journal,
// and MODIFY for Discard.
type JournalAdmin struct{ j *Journal }

// JournalStatus describes one journal. It is zero for a name that has never been taken over.
type JournalStatus struct {
	Token      ownership.Token // the highest installed token
	Checkpoint string
	Entry      int64     // the id of the last entry, or 0
	Committed  time.Time // that entry's write timestamp
	Pending    bool      // that entry is not known to be fully applied
	Blocked    string    // the text of the BlockedError that an owner met on the pending entry, or ""
}

// NewJournalAdmin uses only Keyspace, Serial, DataCenter and RequestTimeout of cfg.
func NewJournalAdmin(ctx context.Context, session *gocql.Session, cfg JournalConfig) (*JournalAdmin, error) {
	j := &Journal{cfg: cfg, texts: newJournalTexts(cfg.Keyspace)}
	j.cfg.Retention = 0
	j.cfg.Hooks = ownership.Hooks{}
	keyspaces, err := j.inspectLog(ctx, session, nil)
	if err == nil {
		err = j.log.loadSchema(ctx, keyspaces[cfg.Keyspace])
	}
	if err != nil {
		return nil, fmt.Errorf("cassandra.NewJournalAdmin: %w", err)
	}
	return &JournalAdmin{j}, nil
}

// Names returns the names of all journals, sorted.
func (a *JournalAdmin) Names(ctx context.Context) ([]string, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	log := a.j.log
	destinations := func(name *string) map[string]any { return map[string]any{"journal": name} }
	var names []string
	for name, err := range cqlclient.Scan(ctx, log.client, log.cfg.RequestTimeout, destinations, cqlclient.Statement{CQL: a.j.texts.readNames}) {
		if err != nil {
			return nil, fmt.Errorf("listing the journals: %w", cqlclient.Explain(err))
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

// Status reads the state of a journal at quorum.
func (a *JournalAdmin) Status(ctx context.Context, name string) (JournalStatus, error) {
	head, err := a.j.readHead(ctx, name)
	var refusal, fence journalState
	if err == nil {
		fence, err = a.j.readState(ctx, name, a.j.texts.readToken, a.j.log.client.Quorum)
	}
	if err == nil && head.id > head.applied {
		refusal, err = a.j.readState(ctx, name, a.j.texts.readRefused, a.j.log.client.Quorum)
	}
	if err != nil {
		return JournalStatus{}, fmt.Errorf("reading journal %.60q: %w", name, err)
	}
	s := statusOf(head, fence.token)
	if refusal.id == s.Entry {
		s.Blocked = string(refusal.entry)
	}
	return s, nil
}

func statusOf(head journalState, token int64) JournalStatus {
	s := JournalStatus{Token: ownership.Token(token), Checkpoint: head.checkpoint, Entry: head.id, Pending: head.id > head.applied}
	if s.Entry > 0 {
		s.Committed = time.UnixMicro(s.Entry)
	}
	return s
}

// Discard unblocks a journal by giving up the unapplied statements of the entry that Status or a [BlockedError] names. Those
// statements are lost, although their write was committed. It refuses an entry that only awaits its replay.
func (a *JournalAdmin) Discard(ctx context.Context, name string, entry int64) error {
	s, err := a.Status(ctx, name)
	if err != nil {
		return err
	}
	if s.Entry != entry || s.Blocked == "" {
		return ownership.Invalid("entry", entry, "must be the journal's blocked entry", "read the journal's status again")
	}
	return a.j.discard(ctx, name, entry)
}
