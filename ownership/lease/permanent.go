package lease

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// A copy or an import can drop the TTLs of a store. A session then never expires, and a certificate never ages.
//
// No process writes such a row: every renewal sets a TTL and a new seq. The owner may still run, though, if the row was
// imported over its own. So a claimant ends the session exactly as RevokeForce does, which is safe for any session. The
// certificate is conditional on the seq that was read, so it is refused if the owner has renewed since. Otherwise the
// owner's last renewal precedes it, and claimants wait until that lease has ended.
//
// A certificate without a TTL is written again. Its wait starts anew, and is then shared by all processes.

// endPermanent writes a certificate over a row that has no TTL. The caller reads the outcome from the row.
func (o *Ownership) endPermanent(ctx context.Context, id ID, row Session) Result[Session] {
	wait := row.Wait
	if !row.Dead {
		wait = row.TTL + o.timing.Skew
	}
	ctx, cancel := o.request(ctx)
	defer cancel()
	res := o.store.Kill(ctx, id, &row.Seq, wait)
	if res.Outcome != ownership.NotApplied && !row.Dead {
		err := fmt.Errorf("session %s of %q cannot expire, because it was copied or imported without its TTL; this process ends it, and its resources are free %v later",
			id, row.Owner, wait)
		e := ownership.TroubleEvent{Kind: ownership.TroubleConfig, Owner: o.owner, Attempt: 1, Err: err}
		hookutil.Report(o.hooks, e)
	}
	return res
}

// readExpiringSession reads a session, after it has ended one that cannot expire.
func (o *Ownership) readExpiringSession(ctx context.Context, id ID) (Session, error) {
	row, err := o.readSession(ctx, id)
	if err != nil || !row.Permanent {
		return row, err
	}
	res := o.endPermanent(ctx, id, row)
	row, err = o.readSession(ctx, id)
	if err == nil && row.Permanent && res.Err != nil {
		return Session{}, fmt.Errorf("it has no TTL, and writing its death certificate failed: %w", res.Err)
	}
	return row, err
}
