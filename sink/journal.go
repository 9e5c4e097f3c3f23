package sink

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// journalLayout gives each Kafka partition a journal, whose checkpoint is the position.
type journalLayout struct {
	s       *runner
	journal *cassandra.Journal
}

// name includes the group, because the tokens of different groups are unrelated.
func (l journalLayout) name(topic string, partition int32) string {
	return fmt.Sprintf("%s/%s/%d", l.s.cfg.Kafka.Group, topic, partition)
}

func (l journalLayout) takeOver(ctx context.Context, p *kafka.Partition) (store, writeFunc, error) {
	to := &journalStore{s: l.s, name: l.name(p.Topic(), p.ID()), tenure: p.Tenure()}
	var err error
	if to.JournalWriter, err = l.journal.TakeOver(ctx, p.Tenure(), to.name); err != nil {
		return nil, nil, err
	}
	to.stored, err = parseCheckpoint(to.Checkpoint())
	to.unfenced = access.Of(to.JournalWriter).IsFirstOwner() && to.stored.next != nil
	a := l.s.newApplier(to, p.Tenure(), l.s.cfg.Partition(p.Topic(), p.ID()))
	switch key := l.s.cfg.Key; {
	case l.s.stateful && key != nil:
		a.state = &journalState{stateCache: newKeyedState(l.s, to, p.Tenure()), writer: to.JournalWriter}
	case l.s.stateful:
		a.state = &journalState{stateCache: a.state, writer: to.JournalWriter}
	case key != nil:
		a.state = skipWithoutKey{a.state, key}
	}
	return to, a.write, err
}

func (l journalLayout) read(ctx context.Context, topic string, partition int32) (position, error) {
	checkpoint, err := l.journal.Checkpoint(ctx, l.name(topic, partition))
	if err != nil {
		return position{}, err
	}
	return parseCheckpoint(checkpoint)
}

func (l journalLayout) check(ctx context.Context) (cassandra.Report, error) {
	return l.journal.Check(ctx)
}

// A checkpoint is this prefix, the next offset, " of " and the source.
const checkpointPrefix = "sink/1 offset "

func formatCheckpoint(p position) string {
	return fmt.Sprintf("%s%d of %s", checkpointPrefix, *p.next, *p.source)
}

func parseCheckpoint(text string) (position, error) {
	if text == "" {
		return position{}, nil
	}
	rest, known := strings.CutPrefix(text, checkpointPrefix)
	offset, src, _ := strings.Cut(rest, " of ")
	next, err := strconv.ParseInt(offset, 10, 64)
	if !known || err != nil {
		return position{}, ownership.Invalid("the journal's checkpoint", fmt.Sprintf("%.100q", text), "must start with "+checkpointPrefix+"and a number", "upgrade this process, or correct a manual edit")
	}
	return at(src, next), nil
}

// journalStore is the store of one journal.
type journalStore struct {
	*cassandra.JournalWriter
	s        *runner
	name     string
	tenure   *ownership.Tenure
	stored   position
	unfenced bool
}

func (s *journalStore) String() string { return "journal " + s.name }

func (s *journalStore) merge(ctx context.Context, writes ...[]cassandra.Statement) ([]cassandra.Statement, int, error) {
	return access.Of(s.JournalWriter).Merge(ctx, writes...)
}

func (s *journalStore) position() position { return s.stored }

func (s *journalStore) wasUnfenced() bool { return s.unfenced }

// commit also fails if the entry is committed but not visible. The takeover after the restart replays it.
func (s *journalStore) commit(ctx context.Context, to position, stmts ...cassandra.Statement) error {
	verdict, err := s.WriteCheckpoint(ctx, formatCheckpoint(to), stmts...)
	if verdict == fence.Unknown || errors.Is(err, cassandra.ErrNotVisible) && context.Cause(ctx) == errSlowCommit {
		_, err = s.s.settle(ctx, s.tenure, s.Settle, err)
	}
	if err == nil {
		s.stored = to
	}
	return err
}
