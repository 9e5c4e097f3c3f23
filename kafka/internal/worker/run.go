package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// runPartition runs a partition until its tenure ends. The member claims the slot again only after that, so calls of Work cannot overlap.
func (w *Worker) runPartition(g *slotgroup.Grant) {
	p := w.partition(g)
	t := g.Tenure()
	w.health.Claimed(g.Number())
	w.runs.Go(func() {
		p.loop.Run()
		if p.store != nil {
			p.workState = nil
			p.store.Clear()
		}
		_ = t.Release(ctxutil.Cancelled)
		w.health.Released(g.Number())
		w.sampleLag.Notify() // The metrics forget the lag with the tenure, although the partition may stay vacant.
	})
}

func (p *Partition) newLoop() *partition.Loop {
	w := p.w
	cfg := partition.Config{
		Group:      w.cfg.Group,
		Tenure:     p.Tenure(),
		Timing:     w.cfg.Timing,
		Log:        claimlog.CurrentHints(w.member.Log),
		Source:     source{p},
		Supervisor: w.health,
		Number:     p.g.Number(),
		MaxBatch:   w.cfg.MaxBatch,
		OnTrouble:  w.Report,
		OnRecovery: p.reportRecovery,
		OnFailure:  p.onFailure,
		Attempts:   &w.attempts,

		AwaitsVerdict: p.awaitsVerdict,
		RunningTimer:  p.timers.running.earliest,
		TimerDelay:    p.timerDelay,
	}
	for _, in := range p.inputs {
		cfg.Inputs = append(cfg.Inputs, in.name())
	}
	// Limit a batch's time. Otherwise full batches of a backlog could exceed Timing.Stall, and end every tenure before its first commit.
	if w.cfg.Work != nil {
		cfg.BatchTime = cfg.Timing.Stall / 4
	}
	loop := partition.NewLoop(cfg)
	// Start with a batch of one record. Otherwise, if the first record hangs, every new tenure would repeat the concurrent calls for the
	// later records.
	if w.cfg.Concurrency > 1 && cfg.Timing.Stall > 0 {
		loop.StartAlone()
	}
	loop.Target = w.cfg.NewTarget(p, loop)
	return loop
}

func (p *Partition) reportRecovery() {
	event := ownership.RecoveryEvent{Resource: p.g.Slot(), Owner: p.Tenure().Owner()}
	notify(p.w, func(h ownership.HookRecovery) { h.OnRecovery(event) })
}

// onFailure asks WorkerConfig.OnFailure.
func (p *Partition) onFailure(f supervise.Failure) (giveUp bool) {
	err := usercode.Call(func() error {
		giveUp = p.w.cfg.OnFailure(p, f)
		return nil
	})
	if err != nil {
		p.report(ownership.TroubleWorkFailed, fmt.Errorf("WorkerConfig.OnFailure: %w", err))
	}
	if giveUp {
		p.g.ClaimAgain()
	}
	return giveUp
}

// source is the partition.Source of a Partition.
type source struct{ p *Partition }

func (s source) Begin(ctx context.Context) error {
	p := s.p
	if p.w.cfg.Aligned {
		err := p.withProgress(func() (err error) {
			p.layout, err = p.w.readLayout(ctx, time.Now())
			return err
		})
		if err != nil {
			return err
		}
	}
	for _, in := range p.inputs {
		if err := in.begin(ctx); err != nil {
			return err
		}
	}
	p.w.sampleLag.Notify()
	return nil
}

func (s source) Stop() {
	for _, in := range s.p.inputs {
		in.stream.Stop()
	}
}

func (s source) NextInput() int {
	if s.p.join == nil {
		return 0
	}
	return s.p.join.FirstUncommitted()
}

func (s source) Bounds(ctx context.Context, input int) (sinkctl.Bounds, error) {
	stream := s.p.inputs[input].stream
	log, err := stream.Log(ctx)
	if err == nil && log.TopicID != stream.Topic().ID {
		err = txnclient.ErrTopicRecreated
	}
	return sinkctl.Bounds{TopicID: formatTopicID(log.TopicID), Start: log.Start, End: log.End}, err
}

func (s source) Pending(input int, from int64) partition.Pending {
	read := s.p.inputs[input].stream.State()
	pending := partition.Pending{Any: read.Delivered >= from}
	if i := slices.IndexFunc(read.LastBatch, func(d fetch.Delivery) bool { return d.After.Offset > from }); i >= 0 && read.BeforeBatch < from {
		pending.Records = len(read.LastBatch) - i
		pending.First = read.LastBatch[i].After.Offset - 1
	}
	return pending
}
