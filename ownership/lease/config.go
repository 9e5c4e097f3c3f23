package lease

import (
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/ownership"
)

// Config says how an [Ownership] works on a Store. Zero values mean defaults.
type Config struct {
	// Store holds the sessions and grants.
	Store Store
	// Owner is a readable name for this process; see [ownership.Owner]. It need not be unique.
	Owner string
	// Timing sets the TTL and the timeouts. Granularity is raised to the store's.
	Timing ownership.Timing
	Hooks  ownership.Hooks
	// PollEvery is the mean interval at which a waiting Acquire and a Watch poll for a change, with plain reads.
	// Default 250 ms; from 1 ms to 1 hour.
	PollEvery time.Duration
	// AuditEvery is how often the process rereads its own grants and the stored settings, to detect manual edits,
	// truncation and restored backups. It bounds how long a resource then has two owners. Default 1 minute; from 10 ms to 24 hours.
	AuditEvery time.Duration
	// TokenFloor makes every new token greater than this value. Set it if a fence has accepted higher tokens from
	// elsewhere, or if a store whose tokens count from 1 has lost data. Default 0; at most [MaxTokenFloor].
	TokenFloor ownership.Token
	// LockDelay protects resources that cannot check a token. It delays the next grant when the previous owner's
	// work may still run: after a crash, counted from when any process first detects it, and after the deadline of
	// work that ignores its cancelled context. A release is not delayed. Close leaves the grants of such
	// work to expire with the session. Set the same value in every process. Default 0; at most 24 hours.
	LockDelay time.Duration

	configAccess `yaml:"-"` // Without the tag, yaml.Marshal panics.
}

// DefaultPollEvery is the default of Config.PollEvery.
const DefaultPollEvery = 250 * time.Millisecond

// DefaultAuditEvery is the default of Config.AuditEvery.
const DefaultAuditEvery = time.Minute

// MaxTokenFloor is the highest accepted Config.TokenFloor.
const MaxTokenFloor ownership.Token = 1 << 62

// withDefaults fills in what is zero.
func (c Config) withDefaults() Config {
	c.Hooks = hookutil.Resolve(c.Hooks)
	if v := reflect.ValueOf(c.Store); v.Kind() == reflect.Pointer && v.IsNil() {
		c.Store = nil // validate reports it
	}
	if c.PollEvery == 0 {
		c.PollEvery = DefaultPollEvery
	}
	if c.AuditEvery == 0 {
		c.AuditEvery = DefaultAuditEvery
	}
	if c.Store != nil && c.Timing.Granularity >= 0 { // validate reports a negative value
		c.Timing.Granularity = max(c.Timing.Granularity, c.Store.Limits().Granularity)
	}
	c.Timing = c.Timing.WithDefaults()
	if options := access.Of(&c.configAccess); !options.Clock.Valid() {
		options.Clock = clock.System()
	}
	return c
}

// validate reports all invalid fields together.
func (c Config) validate() error {
	var errs []error
	between := func(field string, d, low, high time.Duration) {
		if d < low || d > high {
			errs = append(errs, ownership.Invalid(field, d, fmt.Sprintf("must be from %v to %v", low, high), "check its unit"))
		}
	}
	if c.Store == nil {
		errs = append(errs, ownership.Invalid("Store", "nil", "must not be nil", "pass a lease.Store"))
	}
	if err := ownership.CheckOwner(c.Owner); err != nil {
		errs = append(errs, err)
	}
	if err := c.Timing.Validate(); err != nil {
		errs = append(errs, err)
	}
	if c.Store != nil {
		if unit := c.Store.Limits().WholeTTL; unit > 0 && c.Timing.TTL > 0 && c.Timing.TTL%unit != 0 {
			errs = append(errs, ownership.Invalid("Timing.TTL", c.Timing.TTL,
				fmt.Sprintf("must be a multiple of %v, the store's TTL resolution", unit), "round it up"))
		}
	}
	between("PollEvery", c.PollEvery, time.Millisecond, time.Hour)
	between("AuditEvery", c.AuditEvery, 10*time.Millisecond, 24*time.Hour)
	between("LockDelay", c.LockDelay, 0, ownership.MaxTTL)
	if c.TokenFloor < 0 || c.TokenFloor > MaxTokenFloor {
		errs = append(errs, ownership.Invalid("TokenFloor", c.TokenFloor, fmt.Sprintf("must be from 0 to %d", MaxTokenFloor),
			"use the highest token that a resource has seen"))
	}
	return errors.Join(errs...)
}
