package sinkrun

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Sink is one running sink. Set its exported fields before Run.
type Sink struct {
	Kafka            kafka.Config
	Client           []kgo.Opt
	MaxBatch         int
	MaxBufferedBytes int64
	Limit            blame.Limit // Run sets its names and its default.
	Keyed            bool        // as in [sinkctl.Kind]

	Database Database
	// HasAccept says that Database.Accept asks the user's function.
	HasAccept bool
	// StoredCount is as in [sinkpos.Tracker].
	StoredCount func(ctx context.Context, topic string) (int, error)

	positions sinkpos.Tracker
	ceilings  sync.Map // resource name to *partition.Ceiling
	activity  activity
	running   runningTargets
	audits    *audits
	lookups   lookups
}

// Validate checks the fields that come from the user's Config.
func (s *Sink) Validate() error {
	var faults []error
	if s.Limit.Max < 0 {
		faults = append(faults, ownership.Invalid("MaxConsecutiveRejections", s.Limit.Max, "must not be negative", "leave it 0 for the default, or use math.MaxInt for no limit"))
	}
	if s.MaxBufferedBytes != 0 && s.MaxBufferedBytes < 1<<20 {
		faults = append(faults, ownership.Invalid("MaxBufferedBytes", s.MaxBufferedBytes, "must be at least 1 MiB", "give it in bytes, or leave it 0 for 256 MiB"))
	}
	return errors.Join(faults...)
}

// Run consumes until ctx ends, and then lets the batches in flight commit.
func (s *Sink) Run(ctx context.Context) error {
	s.Limit.Group = s.Kafka.Group
	s.Limit.Config = "Config"
	s.Limit.Field = "Reject"
	s.Limit.Max = cmp.Or(s.Limit.Max, blame.DefaultLimit)
	s.positions.Start = sinkpos.ConfiguredStart(s.Client)
	s.positions.StoredCount = s.StoredCount
	s.running.restarts = map[*target]context.CancelCauseFunc{}
	s.audits = newAudits(s)
	s.lookups.mu = make(ctxutil.Mutex, 1)
	// With another start offset, the worker would commit it to the group, even for a partition that has a position.
	opts := append(slices.Clip(s.Client), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
	cfg := kafka.WorkerConfig{Config: s.Kafka, ExternalOffsets: true, MaxBatch: s.MaxBatch, MaxBufferedBytes: s.MaxBufferedBytes}
	worker, err := access.Of(new(kafka.Worker)).StartSink(ctx, cfg, s.newTarget, opts...)
	if err != nil {
		return err
	}
	go s.audits.run(ctx)
	<-ctx.Done()
	deadline := time.Now().Add(s.Kafka.Timing.WithDefaults().Drain)
	err = worker.Close(context.WithoutCancel(ctx))
	return errors.Join(err, s.audits.wait(deadline))
}

// NewSizer returns a Sizer with the ceiling of a tenure's partition.
func (s *Sink) NewSizer(t *ownership.Tenure) *partition.Sizer {
	ceiling, _ := s.ceilings.LoadOrStore(t.Resource(), partition.NewCeiling(s.MaxBatch))
	return &partition.Sizer{Ceiling: ceiling.(*partition.Ceiling), Report: func(err error) { s.Report(t, ownership.TroubleLimit, err) }}
}

// Report passes an error to the OnTrouble hooks.
func (s *Sink) Report(t *ownership.Tenure, kind ownership.TroubleKind, err error) {
	e := ownership.TroubleEvent{Kind: kind, Resource: t.Resource(), Owner: t.Owner(), Attempt: 1, Err: err}
	hookutil.Report(s.Kafka.Hooks, e)
}
