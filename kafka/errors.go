package kafka

import (
	"errors"

	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership"
)

// ErrNotAssigned means that the group has not assigned the resource's slot to this process. For locks that any process can take,
// use the queue mode.
var ErrNotAssigned = slotgroup.ErrNotAssigned

// ErrReassigned is the cause of a tenure that a rebalance ended. The next owner starts only after its work
// has ended or its safe deadline has passed.
var ErrReassigned = mode.ErrReassigned

// ErrGroupConverted means that a consumer with group.protocol=consumer (KIP-848) has joined the group. Members keep the slots that
// stay assigned to them, and take no others until the last such consumer has left. It is reported to OnTrouble.
var ErrGroupConverted = groupinfo.ErrConverted

// ErrFenced means that the slot's transactional id has a newer producer epoch. That does not prove a newer
// owner: a transaction timeout or a former owner's late takeover has the same effect. The tenure is
// Suspect until the group confirms it. Then call [Fence.TakeOver] again and reread any state. A write's error
// also matches [ownership.ErrRecoverable], unless this process has replaced the Writer.
var ErrFenced = txn.ErrFenced

var errTryTimeout = errors.New("the brokers did not answer in time")

var errNotOpen = ownership.Invalid("Ownership", "nil", "must come from New", "check the error that New returned")
