package guardtest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// Rivals checks that two tenures with one token never take turns, and that one tenure's own takeovers end nothing. superseded
// is the fence's error for a writer whose token another writer has used.
func Rivals(t testing.TB, place *fencetest.Place, superseded error) {
	t.Helper()
	r := &rivals{TB: t, place: place, superseded: superseded}
	for _, check := range []func(){r.writeEndsTheEarlier, r.takeoverEndsTheEarlier, r.resourcesAreRivals, r.stampIsRefused, r.ownTakeoversEndNothing} {
		check()
	}
}

// rivals runs all checks on one place, so each token follows the writes of a former owner.
type rivals struct {
	testing.TB
	place      *fencetest.Place
	superseded error
	token      ownership.Token
	writes     int
}

// tenure returns a Held tenure with the current token.
func (r *rivals) tenure(resource string, owner ownership.Owner) *ownership.Tenure {
	d := ownership.NewDriver(ownership.DriverConfig{Resource: resource, Owner: owner, Token: r.token})
	deadline := d.Now().Add(time.Hour)
	d.Confirm(deadline, deadline)
	r.Cleanup(func() { _ = d.Tenure().Release(context.Background()) })
	return d.Tenure()
}

// The owners are fixed, so that their tags differ in every run.
var (
	firstOwner  = ownership.Owner{Name: "app", Nonce: "1"}
	secondOwner = ownership.Owner{Name: "app", Nonce: "2"}
)

func (r *rivals) hold(t *ownership.Tenure) fencetest.Writer {
	r.Helper()
	w, err := r.place.Hold(r.Context(), t)
	testutil.Must(r, err)
	return w
}

func (r *rivals) takeOverAs(stamp fence.Stamp) fencetest.Writer {
	r.Helper()
	w, err := r.place.TakeOver(r.Context(), stamp)
	testutil.Must(r, err)
	return w
}

func (r *rivals) write(w fencetest.Writer, want fence.Verdict) error {
	r.Helper()
	r.writes++
	got, err := w.Write(r.Context(), "", fmt.Sprint("rival-", r.writes))
	if got != want {
		r.Fatalf("a write with token %d is %v (%v), want %v", r.token, got, err, want)
	}
	return err
}

func (r *rivals) wantRival(err error) {
	r.Helper()
	if !errors.Is(err, r.superseded) || !writeguard.HasRival(err) || errors.Is(err, ownership.ErrRecoverable) {
		r.Errorf("with token %d: got %v, want an error about a rival that is not recoverable", r.token, err)
	}
}

func (r *rivals) wantStates(earlier, later *ownership.Tenure) {
	r.Helper()
	if !errors.Is(earlier.Err(), ownership.ErrRefused) || later.State() != ownership.Held {
		r.Errorf("with token %d: the earlier tenure is %v and the later one is %v", r.token, earlier.State(), later.State())
	}
}

func (r *rivals) writeEndsTheEarlier() {
	r.token++
	r.endByWrite(r.tenure("a", firstOwner), r.tenure("a", secondOwner))
}

// One claim gives its token to several resources, such as shards.
func (r *rivals) resourcesAreRivals() {
	r.token++
	r.endByWrite(r.tenure("a", firstOwner), r.tenure("b", firstOwner))
}

func (r *rivals) endByWrite(earlier, later *ownership.Tenure) {
	old := r.hold(earlier)
	r.write(old, fence.Accepted)
	current := r.hold(later)
	r.wantRival(r.write(old, fence.NotApplied))
	r.wantStates(earlier, later)
	r.write(current, fence.Accepted)
	r.write(r.hold(later), fence.Accepted)
}

// Work that takes over before each write never has a write refused.
func (r *rivals) takeoverEndsTheEarlier() {
	for _, laterWrites := range []bool{false, true} {
		r.token++
		earlier, later := r.tenure("a", firstOwner), r.tenure("a", secondOwner)
		r.write(r.hold(earlier), fence.Accepted)
		current := r.hold(later)
		if laterWrites {
			r.write(current, fence.Accepted)
		}
		_, err := r.place.Hold(r.Context(), earlier)
		r.wantRival(err)
		r.wantStates(earlier, later)
		r.write(current, fence.Accepted)
	}
}

func (r *rivals) stampIsRefused() {
	r.token++
	old := r.takeOverAs(fence.Stamp{Owner: firstOwner.String(), Token: r.token})
	current := r.takeOverAs(fence.Stamp{Owner: secondOwner.String(), Token: r.token})
	r.wantRival(r.write(old, fence.NotApplied))
	r.write(current, fence.Accepted)
}

// A tenure takes over again, and lends its stamp, or only its token, to another process.
func (r *rivals) ownTakeoversEndNothing() {
	r.token++
	t := r.tenure("a", secondOwner)
	r.hold(t) // No write follows, so the fence can still show the former owner's.
	for _, again := range []func() fencetest.Writer{
		func() fencetest.Writer { return r.hold(t) },
		func() fencetest.Writer { return r.takeOverAs(fence.StampOf(t)) },
		func() fencetest.Writer { return r.takeOverAs(fence.Stamp{Token: r.token}) },
	} {
		old := r.hold(t)
		other := again()
		r.write(other, fence.Accepted)
		r.wantOwnRefusal(old)
		r.write(r.hold(t), fence.Accepted)
		r.wantOwnRefusal(other)
	}
	if t.State() != ownership.Held {
		r.Errorf("its own takeovers have ended the tenure: %v", t.Err())
	}
}

func (r *rivals) wantOwnRefusal(w fencetest.Writer) {
	r.Helper()
	if err := r.write(w, fence.NotApplied); !errors.Is(err, r.superseded) || writeguard.HasRival(err) {
		r.Errorf("after a takeover of the same tenure: %v", err)
	}
}
