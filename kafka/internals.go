package kafka

import (
	"github.com/tenure-go/tenure/internal/access"
	"github.com/tenure-go/tenure/internal/partition"
	"github.com/tenure-go/tenure/internal/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// This file has what the sinks, package schedule and the command reach through package access.
type (
	configAccess       = access.To[functions]
	workerConfigAccess = access.To[workerOptions]
	ownershipAccess    = access.To[ownershipInternals]
	observerAccess     = access.To[observerInternals]
)

// functions need no open object, so any Config gives access to them.
type functions struct{}

type workerOptions struct {
	// NewTarget replaces Work and Handle in a sink, which stores its positions in a database.
	NewTarget partition.NewTarget[*Partition]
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

// SinkControl has the statuses of partitions, and takes operators' requests.
func (i observerInternals) SinkControl() sinkctl.Log {
	return claimlog.CurrentHints(func() (*claimlog.Log, error) { return i.o.view.Load().log, nil })
}
