package sinkrun

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

const (
	auditInterval = 15 * time.Second
	// auditTimeout ends a read on a dead connection. It is long, so that a slow server can answer.
	auditTimeout = 30 * time.Second
)

// audits schedules the checks for disagreements that no takeover and no write would reveal: audit_own.go for the partitions of this
// process, and audit_peers.go for those of other members. They send one read at a time, so they add little load to a slow server.
// They ignore failed reads, because the next audit repeats them and the writes report an outage.
type audits struct {
	sink       *Sink
	superseded wake.Signal // A write has shown that the database may have lost commits.
	stopped    chan struct{}
}

func newAudits(s *Sink) *audits {
	return &audits{sink: s, superseded: wake.NewSignal(), stopped: make(chan struct{})}
}

func (a *audits) run(ctx context.Context) {
	defer close(a.stopped)
	peers := peerAudit{sink: a.sink}
	for tick := time.Tick(auditInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-a.superseded:
			a.sink.auditOwn(ctx)
		case <-tick:
			a.sink.auditOwn(ctx)
			peers.check(ctx)
		}
	}
}

// wait returns when run has returned. It has a deadline, because lib/pq ignores the context while its server does not answer.
func (a *audits) wait(deadline time.Time) error {
	select {
	case <-a.stopped:
		return nil
	case <-time.After(max(time.Second, time.Until(deadline))):
		return errors.New("a read of the database has not returned within Kafka.Timing.Drain; nothing is lost, so let the process exit")
	}
}

// readForAudit returns nil if the database has no position.
func (s *Sink) readForAudit(ctx context.Context, topic string, number int32) (stored *sinkpos.Position, err error) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	err = usercode.Call(func() error { // The Cassandra sink calls Config.Partition.
		stored, err = s.Database.Read(ctx, topic, number)
		return err
	})
	return stored, err
}
