package ownership

import (
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/clock"
)

// Driver is the adapter's side of a [Tenure]. Applications cannot reach it from the Tenure. An adapter that
// implements [lease.Store] needs no Driver.
//
// All methods are safe for concurrent use and send no request. They may call Free and the hooks, so do not hold a
// lock that those need.
//
// [lease.Store]: https://pkg.go.dev/github.com/tenure-go/tenure/ownership/lease#Store
type Driver struct {
	t *Tenure
}

// DriverConfig describes a new tenure.
type DriverConfig struct {
	Resource string
	Owner    Owner
	Token    Token
	// Stall is [Timing].Stall: 0 means no watchdog.
	Stall time.Duration
	Hooks Hooks
	// Delay postpones Free if the work has not ended by its safe deadline. Use 0 for resources that check the
	// token.
	Delay time.Duration
	// Free releases the grant. It is called at most once, after the tenure has ended and either its work has ended
	// or its safe deadline plus Delay has passed. It must not block. It must call done once, from any goroutine,
	// with nil if the grant is gone. Free may be nil.
	Free func(done func(error))

	driverConfigAccess
}

// NewDriver makes a tenure in state Acquiring.
func NewDriver(cfg DriverConfig) *Driver {
	options := *access.Of(&cfg.driverConfigAccess)
	if !options.Clock.Valid() {
		options.Clock = clock.System()
	}
	now := options.Clock.Now()
	t := &Tenure{
		resource: cfg.Resource, owner: cfg.Owner, token: cfg.Token,
		clock: options.Clock, backend: options.Backend, stall: cfg.Stall, delay: cfg.Delay, hooks: cfg.Hooks, free: cfg.Free,
		term: term{state: Acquiring}, since: now, progress: now,
		done: make(chan struct{}), freed: make(chan struct{}),
	}
	access.Of(&t.tenureAccess).t = t
	return &Driver{t: t}
}

// Tenure returns the user's side.
func (d *Driver) Tenure() *Tenure { return d.t }

// Now reads the tenure's clock. Instants for [Driver.Confirm] come from here,
// taken before the request that confirms ownership is sent.
func (d *Driver) Now() time.Time { return d.t.clock.Now() }

// Confirm reports that the backend has confirmed uninterrupted ownership. safe is the new safe deadline, and end
// is when the tenure is lost without another confirmation. Compute both from before the request was sent. Neither
// moves backwards. Confirm returns the resulting state, which is not Held if it came too late.
func (d *Driver) Confirm(safe, end time.Time) State {
	now := d.t.lock()
	defer d.t.unlock()
	d.t.apply(now, event{kind: evProof, safe: safe, end: end}, nil)
	return d.t.term.state
}

// Doubt makes the tenure Suspect and cancels its work. A later Confirm makes it Held again.
func (d *Driver) Doubt(cause error) { d.apply(evDoubt, cause) }

// Lose ends the tenure permanently, as after a refused renewal, a higher token or a revocation.
func (d *Driver) Lose(cause error) { d.apply(evLose, cause) }

// End ends the tenure like Release, but without reporting that its work has ended. Free is called when the work
// ends or the safe deadline passes.
func (d *Driver) End(cause error) { d.apply(evRelease, cause) }

func (d *Driver) apply(kind eventKind, cause error) {
	now := d.t.lock()
	defer d.t.unlock()
	d.t.apply(now, event{kind: kind}, cause)
}

// Freed is closed when Free was called and has reported its outcome.
func (d *Driver) Freed() <-chan struct{} { return d.t.freed }

// Abandon ends the tenure and stops its timer without calling Free. Use it for a failed claim, or to let a grant
// expire with its session. Release then returns cause, which must not be nil, unless the grant is already gone.
func (d *Driver) Abandon(cause error) {
	now := d.t.lock()
	defer d.t.unlock()
	if !d.t.freeing || d.t.freeNow { // freeNow: the clock decided it in lock, unlock has yet to call
		d.t.freeing, d.t.freeNow = true, false
		d.t.reportFreed(cause)
	}
	d.t.apply(now, event{kind: evLose}, cause)
}
