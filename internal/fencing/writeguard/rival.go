package writeguard

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A fence admits a takeover with its current token, because a tenure may take over again. Two tenures can have one token too, as with
// two backends, or two resources that share a fence. They must not take turns, so a fence stores the Tag of its last writer:
//
//  1. A write that is refused because another tenure has used its token ends the writer's tenure.
//  2. A takeover that finds such a rival ends the tenure too, if that has taken the fence over before. Otherwise it is the later of
//     the two, and proceeds.
//
// Any other refusal under the writer's own token comes from a takeover of the same tenure, or from lost commits. It ends no tenure.

// Tag is a hash of a stamp. 0 means that the tenure is unknown.
type Tag uint32

// TagBits is the size of a Tag. One pair of rivals in 65,536 has equal tags, and counts as one tenure. A longer tag would leave too
// few random bits in a SQL fence's commit id, by which unknown outcomes are resolved.
const TagBits = 16

// tagVersion is part of the hash. Tags are compared only under one token, so no stored tag needs a migration.
const tagVersion = 1

// Identity is the tenure of a writer. The zero value is an unknown one, which has no rival.
type Identity struct {
	tag    Tag
	tenure *ownership.Tenure
}

// NewIdentity takes a nil tenure for TakeOverAs. A stamp without an Owner could be from any tenure, so it is nobody's rival.
func NewIdentity(stamp fence.Stamp, t *ownership.Tenure) Identity {
	if stamp.Owner == "" {
		return Identity{}
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q %d", tagVersion, stamp.Resource, stamp.Owner, stamp.Token))
	tag := Tag(binary.BigEndian.Uint32(sum[:]) >> (32 - TagBits))
	return Identity{tag: max(tag, 1), tenure: t}
}

// Tag returns what the fence stores with each takeover and write.
func (i Identity) Tag() Tag { return i.tag }

// isRival takes the tag that is stored under the writer's own token.
func (i Identity) isRival(stored Tag) bool { return i.tag != 0 && stored != 0 && stored != i.tag }

// CheckRefusal returns the error of a write that the fence has refused under the writer's own token.
// The result matches refusal.
func (i Identity) CheckRefusal(stored Tag, refusal error) error {
	if !i.isRival(stored) {
		return refusal
	}
	return &rivalError{refusal: refusal, tenure: i.tenure}
}

// CheckTakeover returns nil if a takeover that finds its own token may proceed (model rule NoSecondTakeover). Any error matches refusal.
func (i Identity) CheckTakeover(location string, stored Tag, refusal error) error {
	if i.tenure == nil || !i.isRival(stored) || !access.Of(i.tenure).Takeovers.MayContain(location) {
		return nil
	}
	return i.CheckRefusal(stored, refusal)
}

// RecordTakeover follows each successful takeover.
func (i Identity) RecordTakeover(location string) {
	if i.tenure != nil {
		access.Of(i.tenure).Takeovers.Add(location)
	}
}

// rivalError is a refusal that a new takeover must not repair.
type rivalError struct {
	refusal error
	tenure  *ownership.Tenure
}

func (*rivalError) Error() string {
	return "another tenure has taken over with the same token; stop writing, and acquire the resource again; " +
		"if two resources or backends share this fence, separate them"
}

func (e *rivalError) Unwrap() error { return e.refusal }

// HasRival reports whether another tenure with the same token has caused err. Such an error is not recoverable.
func HasRival(err error) bool {
	_, found := errors.AsType[*rivalError](err)
	return found
}

// loseToRival ends the tenure that err says is displaced. It runs last, because that cancels the contexts of the failed call.
func loseToRival(err error) {
	if rival, found := errors.AsType[*rivalError](err); found && rival.tenure != nil {
		access.Of(rival.tenure).Lose(fmt.Errorf("%w: %v", ownership.ErrRefused, err))
	}
}
