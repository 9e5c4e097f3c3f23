package cassandra

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// scripted is a partition that answers a takeover as a test says.
type scripted struct {
	raises func(n int) casResult
	n      int
	now    fenceState
}

func (s *scripted) installToken(context.Context, ownership.Token, bool) casResult {
	s.n++
	return s.raises(s.n)
}

func (s *scripted) advance(context.Context, ownership.Token, *int64, int64, gocql.UUID, []*call) casResult {
	return casResult{outcome: ownership.NotApplied, err: gocql.ErrSessionClosed}
}

func (s *scripted) readOperations(context.Context, []*operationRow) (operationStates, error) {
	return nil, nil
}

func (s *scripted) readFence(context.Context) (fenceState, error) { return s.now, nil }

// A takeover that has installed its token, or may have, is never reported as not applied, whatever fails afterwards.
func TestTakeOverThatMayHaveInstalled(t *testing.T) {
	token := int64(7)
	for name, p := range map[string]*scripted{
		"LostThenClosed": {raises: func(n int) casResult {
			if n == 1 {
				return casResult{outcome: ownership.Unknown, err: errors.New("timeout")}
			}
			return casResult{outcome: ownership.NotApplied, err: gocql.ErrSessionClosed}
		}},
		"InstalledThenClosed": {raises: func(int) casResult { return casResult{outcome: ownership.Applied} }, now: fenceState{fence: &token}},
		"InstalledThenGone":   {raises: func(int) casResult { return casResult{outcome: ownership.Applied} }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &Writer{f: &Fence{}, stamp: fence.Stamp{Token: 7}, partition: p}
				if v, err := w.takeOver(t.Context()); v != fence.Unknown || !errors.Is(err, ownership.ErrUnknown) {
					t.Errorf("%s, %v; want unknown", v, err)
				}
			})
		})
	}
}

// The rival has followed a request of this takeover whose response was lost.
func TestTakeOverThatMeetsARivalMayHaveInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tenure := ownership.NewDriver(ownership.DriverConfig{Owner: ownership.Owner{Name: "first"}, Token: 7}).Tenure()
		writerOf := func(stamp fence.Stamp, tenure *ownership.Tenure) *Writer {
			return &Writer{f: &Fence{}, stamp: stamp, identity: writeguard.NewIdentity(stamp, tenure)}
		}
		token, seq := int64(7), int64(2)
		batch := writerOf(fence.Stamp{Owner: "second", Token: 7}, nil).newBatchID()
		p := &scripted{now: fenceState{fence: &token, seq: &seq, batch: &batch}}
		p.raises = func(n int) casResult {
			if n == 1 {
				return casResult{outcome: ownership.Unknown, err: errors.New("timeout")}
			}
			return casResult{outcome: ownership.NotApplied, state: p.now}
		}
		w := writerOf(fence.StampOf(tenure), tenure)
		w.partition = p
		w.identity.RecordTakeover(w.location)
		if v, err := w.takeOver(t.Context()); v != fence.Unknown || !errors.Is(err, ownership.ErrUnknown) || !writeguard.HasRival(err) {
			t.Errorf("%s, %v; want unknown, because of a rival", v, err)
		}
	})
}

func TestTruncationThatKeepsTheTokenIsRecoverable(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		execute(s.T, s.session, "DELETE fence_seq FROM app.shelf WHERE id = 'a' IF fence = 1")
		got := s.write(s.Context(), put(1, "v"))
		s.want(got, fence.NotApplied, ErrFenceGone)
		s.want(got, fence.NotApplied, ownership.ErrRecoverable)
		s.w = s.takeOver(1)
		s.want(s.write(s.Context(), put(1, "v")), fence.Accepted, nil)
	})
}
