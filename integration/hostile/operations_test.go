package hostile_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// operation is one operation of the adapter and what its request looks like. try
// makes a trial: its error is a finding.
type operation struct {
	name     string
	request  faultproxy.Rule
	noCaller bool // no caller waits for it, so there is no context to be cancelled
	try      func(*trial) (result string, err error)
}

func operations() []operation {
	match := func(table, statement string) faultproxy.Rule {
		return faultproxy.Rule{Table: table, Statement: regexp.MustCompile(statement)}
	}
	return []operation{
		{"open", match(cqlname.SessionTable, `^INSERT`), false, tryOpen},
		{"renew", match(cqlname.SessionTable, `SET owner`), true, tryRenew},
		{"kill", match(cqlname.SessionTable, `SET seq=-1`), false, tryKill},
		{"claim", match(cqlname.OwnershipTable, `SET fence`), false, tryClaim},
		{"release", match(cqlname.OwnershipTable, `^DELETE|SET held=0`), false, tryRelease},
		{"takeover", match(userTable, `SET fence=`), false, tryTakeOver},
		{"fence write", match(userTable, `SET fence_seq`), false, tryWrite},
		{"close", match(cqlname.SessionTable, `^DELETE`), false, tryClose},
	}
}

// namesUs fails unless the table says that exactly this tenure has the resource.
func (x *trial) namesUs(session string, tn *ownership.Tenure) error {
	row, err := x.readGrant(x.t.Context(), x.config(), tn.Resource())
	if err != nil {
		return err
	}
	if row.free() || row.session.String() != session || row.held != int64(tn.Token()) || row.fence < row.held {
		return fmt.Errorf("the tenure of token %d in session %s is not what the table says: %+v", tn.Token(), session, row)
	}
	return nil
}

// granted checks a tenure that a call under a fault returned, and ends it.
func (x *trial) granted(o *owner, tn *ownership.Tenure) error {
	session := o.Session()
	if err := x.namesUs(session, tn); err != nil {
		return err
	}
	switch double, held, err := x.rivalry(tn.Resource()); {
	case err != nil:
		return err
	case double != nil:
		return fmt.Errorf("a double grant: token %d while %d is held", double.Token(), tn.Token())
	case held.Holder.Token != tn.Token():
		return fmt.Errorf("the rival is told of token %d, held is %d", held.Holder.Token, tn.Token())
	}
	if err := x.land(); err != nil {
		return err
	}
	if err := x.namesUs(session, tn); err != nil { // whatever arrived late
		return err
	}
	if err := x.release(tn); err != nil {
		return err
	}
	return x.handedOver(tn.Resource(), tn.Token())
}

// handedOver checks that nobody holds the resource, by letting the rival have it.
func (x *trial) handedOver(resource string, last ownership.Token) error {
	switch tn, held, err := x.rivalry(resource); {
	case err != nil:
		return err
	case held != nil:
		return fmt.Errorf("a grant that nobody holds: %w", held)
	case tn.Token() <= last:
		return fmt.Errorf("token %d after %d", tn.Token(), last)
	default:
		if err := x.land(); err != nil {
			return err
		}
		if err := x.namesUs(x.rival().Session(), tn); err != nil {
			return fmt.Errorf("the successor: %w", err)
		}
		return x.release(tn)
	}
}

// contradicts is the finding that the table says otherwise, unless it could not be
// read.
func contradicts(known string, row any, err error) error {
	if err != nil {
		return err
	}
	return fmt.Errorf("%s, and the table says %+v", known, row)
}

// refusedOurselves is a finding: nobody but us is there.
func refusedOurselves(err error) error {
	if errors.Is(err, ownership.ErrHeld) {
		return fmt.Errorf("held by somebody else because of our own row: %w", err)
	}
	return nil
}

// notGranted checks that a call which returned an error leaves nothing behind once
// its outcome is resolved, and that the same process can have the resource then.
func (x *trial) notGranted(o *owner, resource string, result error) (string, error) {
	if err := refusedOurselves(result); err != nil {
		return "", err
	}
	if !x.kind.cancels {
		return "", fmt.Errorf("no grant, though the caller waited: %w", result)
	}
	if err := until(x.t.Context(), "the claim is resolved: "+resource, func() (bool, error) { return !o.events.inDoubt("claim"), nil }); err != nil {
		return "", err
	}
	vacant := func() error {
		row, err := x.readGrant(x.t.Context(), x.config(), resource)
		if err == nil && !row.free() && row.session.String() == o.Session() {
			err = fmt.Errorf("a grant that nobody holds: the table says %+v", row)
		}
		return err
	}
	if err := vacant(); err != nil {
		return "", err
	}
	if err := x.land(); err != nil {
		return "", err
	}
	if err := vacant(); err != nil { // whatever arrived late
		return "", err
	}
	tn, err := x.acquire(o, resource)
	if err != nil {
		return "", err
	}
	return "ended, nothing left", x.granted(o, tn)
}

func tryOpen(x *trial) (string, error) {
	o := own(x.t, x.w.session, x.config(), "opener", timing())
	var tn *ownership.Tenure
	result, err := x.strike(x.op.request, func(ctx context.Context) (err error) {
		tn, err = o.Acquire(ctx, x.name()) // which waits out what is slow for another reason
		return err
	})
	if err != nil {
		return "", err
	}
	outcome := ""
	if result != nil {
		if outcome, err = x.notGranted(o, x.name(), result); err != nil {
			return "", err
		}
	} else {
		id := o.Session()
		row, err := x.readSession(x.t.Context(), x.config(), id)
		if err != nil {
			return "", err
		}
		if !row.alive() || row.seq != 0 && row.renewals() != o.events.renewals() {
			return "", fmt.Errorf("session %s is open here, and the table says %+v", id, row)
		}
		outcome = "open"
		if x.firing != nil {
			if first, err := gocql.UUIDFromBytes(x.firing.Request.Statements[0].Values[0]); err == nil && first.String() != id {
				outcome = "open under a fresh id"
			}
		}
		if err := x.granted(o, tn); err != nil {
			return "", err
		}
	}
	id := o.Session()
	ctx, cancel := context.WithTimeout(x.t.Context(), limit)
	defer cancel()
	if err := o.Close(ctx); err != nil {
		return "", err
	}
	if row, err := x.readSession(x.t.Context(), x.config(), id); err != nil || row.alive() {
		return "", contradicts(fmt.Sprintf("session %s was closed", id), row, err)
	}
	return outcome, nil
}

// tryRenew counts: the session's row has as many renewals as the process
// knows to be applied, neither more nor fewer.
func tryRenew(x *trial) (string, error) {
	o := x.owners[0]
	if o == nil {
		o = own(x.t, x.w.session, x.single, "owner", ownership.Timing{TTL: 15 * time.Second, RequestTimeout: requestTimeout, RenewEvery: 2 * requestTimeout, Drain: limit})
		x.owners[0] = o
		tn, err := x.acquire(o, "renewed-"+x.name())
		if err != nil {
			return "", err
		}
		go func() {
			<-tn.Done()
			_ = tn.Release(context.Background()) // of Close
		}()
	}
	id := o.Session()
	result, err := x.strike(x.op.request, func(ctx context.Context) error {
		before := o.events.renewals()
		return until(ctx, "renewed", func() (bool, error) {
			if id != o.Session() {
				return false, fmt.Errorf("the session was lost: %v", o.events.losses)
			}
			return o.events.renewals() > before+1 && !o.events.inDoubt("renew"), nil
		})
	})
	if err = errors.Join(err, result); err != nil {
		return "", err
	}
	agrees := func() error {
		var last string
		err := until(x.t.Context(), "the table agrees", func() (bool, error) {
			before := o.events.renewals()
			row, err := x.readSession(x.t.Context(), x.single, id)
			if err != nil {
				return false, err
			}
			if id != o.Session() || !row.alive() {
				return false, fmt.Errorf("the session is lost: the table says %+v", row)
			}
			last = fmt.Sprintf("%d renewals, %d known", row.renewals(), before)
			// One may be under way; then look again.
			return before == o.events.renewals() && row.renewals() == before, nil
		})
		if err != nil {
			return fmt.Errorf("%w (%s)", err, last)
		}
		return nil
	}
	if err := agrees(); err != nil {
		return "", err
	}
	if err := x.land(); err != nil {
		return "", err
	}
	return "renewed", agrees()
}

func tryKill(x *trial) (string, error) {
	o, err := x.owner()
	if err != nil {
		return "", err
	}
	ghost, err := x.ghost(x.t.Context(), x.config(), x.name())
	if err != nil {
		return "", err
	}
	var tn *ownership.Tenure
	result, err := x.strike(x.op.request, func(ctx context.Context) (err error) {
		tn, err = o.Acquire(ctx, x.name()) // which waits out what is slow for another reason
		return err
	})
	if err != nil {
		return "", err
	}
	outcome := "dead, and taken over"
	if result != nil {
		outcome, err = x.notGranted(o, x.name(), result)
	} else {
		err = x.granted(o, tn)
	}
	if err != nil {
		return "", err
	}
	// The certificate is final: neither a renewal nor an insert brings it back.
	row, err := x.readSession(x.t.Context(), x.config(), ghost.String())
	if err != nil || !row.dead || row.seq != -1 {
		return "", contradicts(fmt.Sprintf("session %s was declared dead", ghost), row, err)
	}
	store, err := cassandra.NewStore(x.direct, x.config())
	if err != nil {
		return "", err
	}
	s := lease.Session{ID: ghost, Owner: "ghost#1", Seq: 0, TTL: 10 * time.Second, Found: true}
	if r := store.Renew(x.t.Context(), s, -1, lease.ID{}); r.Outcome == ownership.Applied {
		return "", errors.New("a dead session renewed")
	}
	return outcome, nil
}

func tryClaim(x *trial) (string, error) {
	o, err := x.owner()
	if err != nil {
		return "", err
	}
	var tn *ownership.Tenure
	result, err := x.strike(x.op.request, func(ctx context.Context) (err error) {
		tn, err = o.Acquire(ctx, x.name()) // which waits out what is slow for another reason
		return err
	})
	switch {
	case err != nil:
		return "", err
	case result != nil:
		return x.notGranted(o, x.name(), result)
	}
	return "granted", x.granted(o, tn)
}

func tryRelease(x *trial) (string, error) {
	o, err := x.owner()
	if err != nil {
		return "", err
	}
	tn, err := x.acquire(o, x.name())
	if err != nil {
		return "", err
	}
	result, err := x.strike(x.op.request, tn.Release)
	if err != nil {
		return "", err
	}
	vacant := func() (bool, error) {
		row, err := x.readGrant(x.t.Context(), x.config(), x.name())
		return row.free(), err
	}
	outcome := "released"
	switch {
	case result == nil:
		if free, err := vacant(); err != nil || !free {
			return "", contradicts("released", "that it is not", err)
		}
	case !x.kind.cancels || !errors.Is(result, ownership.ErrUnknown):
		return "", fmt.Errorf("not released, though the caller waited: %w", result)
	default:
		outcome = "unknown, then released"
		if err := until(x.t.Context(), "the release goes on in the background", vacant); err != nil {
			return "", err
		}
	}
	return outcome, x.handedOver(x.name(), tn.Token())
}

func tryClose(x *trial) (string, error) {
	o := own(x.t, x.w.session, x.config(), "closer", timing())
	tn, err := x.acquire(o, x.name())
	if err != nil {
		return "", err
	}
	go func() {
		<-tn.Done()
		_ = tn.Release(context.Background()) // of Close
	}()
	id := o.Session()
	result, err := x.strike(x.op.request, o.Close)
	if err != nil {
		return "", err
	}
	if again := o.Close(x.t.Context()); !errors.Is(again, result) && again != result {
		return "", fmt.Errorf("closed with %w, and then with %w", result, again)
	}
	row, err := x.readSession(x.t.Context(), x.config(), id)
	if err != nil {
		return "", err
	}
	outcome := "closed"
	switch {
	case result == nil && row.alive():
		return "", fmt.Errorf("closed, and the table says %+v", row)
	case result == nil:
	case !x.kind.cancels || !errors.Is(result, ownership.ErrUnknown):
		return "", fmt.Errorf("not closed, though the caller waited: %w", result)
	default:
		outcome = "unknown, ends by itself"
	}
	return outcome, x.handedOver(x.name(), tn.Token())
}
