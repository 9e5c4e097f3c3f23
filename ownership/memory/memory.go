package memory

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// Option changes the configuration that [New] and [NewControlled] start from.
// Every field may be set, Store and Owner included.
type Option func(*lease.Config)

// New returns an Ownership within this process, over a store of its own unless
// an option gives it one. The errors are those of [lease.New].
func New(owner string, opts ...Option) (*lease.Ownership, error) {
	return lease.New(config(owner, opts))
}

func config(owner string, opts []Option) lease.Config {
	cfg := lease.Config{Owner: owner, Store: NewStore(StoreOptions{})}
	for _, o := range opts {
		if o != nil {
			o(&cfg)
		}
	}
	return cfg
}

// ErrForced is matched by the cause of every doubt and loss that a [Control] made.
var ErrForced = errors.New("forced by a test")

// Control forces doubt, loss and takeover on the tenures of one Ownership, so that a test need not wait for a lease
// to expire. The library then reacts as it would in production. All methods are safe for concurrent use.
type Control struct {
	own   *lease.Ownership
	store *Store

	mu     sync.Mutex
	rivals []rival
}

// rival holds one resource against the Ownership under test.
type rival struct {
	session lease.Session
	bucket  string
	grant   lease.Grant
}

// NewControlled is [New], and also returns a Control. If an option sets the Store, it must be a *[Store].
func NewControlled(owner string, opts ...Option) (*lease.Ownership, *Control, error) {
	cfg := config(owner, opts)
	store, ok := cfg.Store.(*Store)
	if !ok && cfg.Store != nil {
		return nil, nil, ownership.Invalid("Store", fmt.Sprintf("a %T", cfg.Store), "must be a *memory.Store", "set none, or one from NewStore")
	}
	own, err := lease.New(cfg)
	if err != nil {
		return nil, nil, err
	}
	return own, &Control{own: own, store: store}, nil
}

// Store returns the Ownership's client of the store, for injecting single faults. Store().Client creates a client
// for a second Ownership.
func (c *Control) Store() *Store { return c.store }

// Doubt makes the resource's tenure Suspect, and disconnects the process from the store until [Control.Heal]. If
// Heal is called before the lease expires, the next renewal makes the tenure Held again, with the same token and a
// new Context. Otherwise it is Lost. Other tenures become Suspect at their safe deadline.
func (c *Control) Doubt(resource string) error {
	d, err := c.driver(resource)
	if err != nil {
		return err
	}
	c.store.Cut() // first, or the next renewal would end the doubt
	d.Doubt(fmt.Errorf("%w: the backend does not answer", ErrForced))
	return nil
}

// Lose ends the resource's tenure at once, like a refused renewal. Its grant is released when the work has ended.
func (c *Control) Lose(resource string) error {
	d, err := c.driver(resource)
	if err != nil {
		return err
	}
	d.Lose(fmt.Errorf("%w: %w", ownership.ErrRefused, ErrForced))
	return nil
}

func (c *Control) driver(resource string) (*ownership.Driver, error) {
	if d := access.Of(c.own).Driver(resource); d != nil {
		return d, nil
	}
	return nil, fmt.Errorf("%s: %w here; acquire it first", resource, ownership.ErrNotHeld)
}

// TakeOver grants the resource to a simulated process until [Control.Heal], and returns its token. The previous
// owner is not notified, as if it were paused, so a fence must refuse its writes. Its renewals continue, even after
// Heal. It learns of the takeover only from a fence, the audit (Config.AuditEvery) or [Control.Lose].
func (c *Control) TakeOver(resource, rivalName string) (ownership.Token, error) {
	if err := errors.Join(ownership.CheckResource(resource), ownership.CheckOwner(rivalName)); err != nil {
		return 0, err
	}
	ctx := context.Background()
	store := c.store.data // a rival meets no faults
	r := rival{
		session: lease.Session{ID: lease.NewID(), Owner: ownership.NewOwner(rivalName).String(), TTL: ownership.MaxTTL},
		bucket:  store.Bucket(resource),
	}
	if res := store.Open(ctx, r.session); res.Outcome != ownership.Applied {
		return 0, fmt.Errorf("opening a session for %s: %w", rivalName, res.Err)
	}
	for {
		b, err := store.Grants(ctx, r.bucket, []string{resource})
		if err != nil {
			return 0, err
		}
		now, _ := b.Row(resource)
		claim := lease.Claim{
			Bucket: r.bucket, Fence: b.Fence, Next: b.Fence + 1,
			Session: r.session.ID, Attempt: lease.NewID(), Owner: r.session.Owner,
			Rows: []lease.ClaimRow{{Resource: resource, Found: now.Found, Over: now.Attempt}},
		}
		res := store.Claim(ctx, claim)
		switch {
		case res.Outcome == ownership.Applied:
			r.grant = lease.Grant{Resource: resource, Attempt: claim.Attempt}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.rivals = append(c.rivals, r)
			return claim.Next, nil
		case res.Err != nil:
			return 0, res.Err
		}
		// Another claim won. Read again.
	}
}

// Heal reconnects the process, removes its injected faults, and releases the grants of TakeOver. Lost tenures stay
// lost.
func (c *Control) Heal() {
	c.store.Heal()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.rivals {
		// Refused only if a later rival has taken it over, which leaves by itself.
		c.store.data.Release(context.Background(), r.bucket, []lease.Grant{r.grant})
		c.store.data.End(context.Background(), r.session)
	}
	c.rivals = nil
}
