package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
)

// This file has what the sinks, the packages schedule and workertest, and the command reach through package access.
type (
	workerAccess    = access.To[workerInternals]
	ownershipAccess = access.Dynamic[ownershipInternals]
	observerAccess  = access.Dynamic[observerInternals]
)

// workerInternals needs no open Worker.
type workerInternals struct{}

// StartSink is [NewWorker] for a sink, in which a target that stores its positions in a database replaces Work and Handle.
func (workerInternals) StartSink(ctx context.Context, cfg WorkerConfig, newTarget partition.NewTarget[*Partition], opts ...kgo.Opt) (*Worker, error) {
	return newWorker(ctx, cfg, newTarget, opts)
}

// StartOffline is [NewWorker] for package workertest, which has no brokers.
func (workerInternals) StartOffline(cfg WorkerConfig) (*worker.Offline, error) {
	if cfg.Handle == nil {
		return nil, ownership.Invalid("WorkerConfig.Handle", "nil", "must be set for a test without brokers", "set it, or test Work on franz-go's kfake")
	}
	cfg = cfg.withDefaults()
	if err := errors.Join(cfg.validate(false), cfg.Config.withDefaults().validate()); err != nil {
		return nil, err
	}
	offline := worker.OfflineConfig{Owner: ownership.NewOwner(cfg.Owner), Fetch: cfg.fetchConfig(), Transactions: txn.Config(*cfg.Transactions)}
	return worker.NewOffline(cfg.engineConfig(nil), offline), nil
}

type ownershipInternals struct{ o *Ownership }

// MemberID returns this process's current member id, or "" if it is not in the group.
func (i ownershipInternals) MemberID() string {
	if !i.o.isOpen() {
		return ""
	}
	return i.o.member.ID()
}

type observerInternals struct{ o *Observer }

// Queued reports whether the group is in the queue mode, as far as the Observer has read its claims log.
func (i observerInternals) Queued() bool { return i.o.view.Load().log.Queued() }

// Slot returns the "topic/partition" that a resource belongs to. All resources of a slot move together. In the queue
// mode, each resource moves alone and Slot returns its name.
func (i observerInternals) Slot(resource string) (string, error) {
	return i.o.mapping().SlotOf(resource)
}

// HeldSince returns when a holder that the Observer has returned got its resource, or zero if the log does not tell. It sends no request.
func (i observerInternals) HeldSince(_ context.Context, h ownership.Holder) (time.Time, error) {
	slot, err := i.Slot(h.Resource)
	if err != nil {
		slot = h.Resource // List also yields names that the mapping does not know.
	}
	return i.o.view.Load().log.HeldSince(slot, h), nil
}

// SinkControl has the statuses of partitions, and takes operators' requests.
func (i observerInternals) SinkControl() sinkctl.Log {
	return claimlog.CurrentHints(func() (*claimlog.Log, error) { return i.o.view.Load().log, nil })
}
