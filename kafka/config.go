package kafka

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/tenure-go/tenure/internal/clock"
	"github.com/tenure-go/tenure/ownership"
)

// Config says what is owned, and how. One value serves all functions of this
// package; each says which fields it looks at. Zero values mean defaults.
type Config struct {
	// Group is the consumer group whose assignment decides who owns. All its
	// members use this package, with the same Topics and timings.
	Group string
	// Topics are those whose partitions are owned; a partition's slot, and the name
	// of the resource, is "topic/partition".
	Topics []string
	// Slots is for those who have no topic to own: a topic of so many partitions,
	// named Group followed by "-slots", holds nothing and is assigned like any other
	// (see CreateSlotsTopic). Any name is a resource then. It is mapped onto a slot by a
	// hash that never changes, so names can share one; they share its tenure then: while
	// one of them is owned, by this process or another, so is the other. Choose many
	// more slots than names to make that rare. The number cannot be changed while
	// anything is owned. 0, or 1 to 10,000; Topics must be empty then.
	Slots int

	// ClaimsTopic holds the claims of this group, and of no other: New refuses one that
	// another group has used. Default: Group followed by "-claims".
	ClaimsTopic string
	// Replicas of the claims topic, for CreateClaimsTopic and
	// CreateSlotsTopic. Default 3, at least 3
	// unless AllowSingleReplica is set, at most 32767.
	Replicas int
	// AllowSingleReplica accepts a claims topic on fewer than 3 replicas, or one
	// that accepts writes with a single one in sync, for development: a lost disk
	// then loses the tokens.
	AllowSingleReplica bool

	// Owner is the name of this process, for people; see [ownership.Owner]. It has no
	// default.
	Owner string
	// Timing is the arithmetic of the lease; see [ownership.Timing]. TTL is the
	// session timeout of the group, in whole milliseconds. A tenure's deadlines are
	// of one broker's timers and one process's clock, so Skew need only bound how far
	// these two drift apart within a session.
	Timing ownership.Timing
	// RebalanceTimeout is how long the group waits for a member that must give up
	// partitions; who has not done so by then is out. In whole milliseconds, and long
	// enough for work to end by the deadline that it was told: at least Timing.TTL +
	// Timing.RequestTimeout. Default: twice the session.
	RebalanceTimeout time.Duration
	// AllowShortSession accepts a session that the brokers' own outlasts (see Check):
	// one frozen broker can then end every tenure of the group.
	AllowShortSession bool

	// Hooks hear of what happens.
	Hooks ownership.Hooks
	// TokenFloor is below every token granted, after tokens were lost: the cluster
	// was restored from a snapshot. Default 0; at most [MaxTokenFloor].
	TokenFloor ownership.Token

	clock clock.Clock // for this package's tests
}

// maxSlots is how many partitions a topic can have before brokers suffer.
const maxSlots = 10_000

// slotsTopic is the topic of those who have none.
func (c Config) slotsTopic() string { return c.Group + "-slots" }

// withDefaults fills in what is zero.
func (c Config) withDefaults() Config {
	if c.ClaimsTopic == "" && c.Group != "" {
		c.ClaimsTopic = c.Group + "-claims"
	}
	if c.Slots != 0 && len(c.Topics) == 0 && c.Group != "" {
		c.Topics = []string{c.slotsTopic()}
	}
	if c.Replicas == 0 {
		c.Replicas = 3
	}
	c.Timing = c.Timing.WithDefaults()
	if c.RebalanceTimeout == 0 {
		c.RebalanceTimeout = 2 * min(max(c.Timing.TTL, time.Millisecond), ownership.MaxTTL).Truncate(time.Millisecond)
	}
	return c
}

// topicName is what brokers accept. "." and ".." are names of folders.
var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func checkTopicName(field, name string) error {
	if topicName.MatchString(name) && name != "." && name != ".." {
		return nil
	}
	return ownership.Invalid(field, fmt.Sprintf("%.70s", fmt.Sprintf("%.60q", name)), "must be 1 to 249 letters, digits, dots, underscores and hyphens, and not . or ..", "name a topic")
}

// maxGroup bounds a group's name: brokers take more, people do not.
const maxGroup = 255

// validateClaims reports every fault of what the claims topic depends on.
func (c Config) validateClaims() error {
	var faults []error
	if c.ClaimsTopic == "" {
		faults = append(faults, ownership.Invalid("ClaimsTopic", `""`, "must not be empty without a Group", "set Group, whose name it is made from"))
	} else if err := checkTopicName("ClaimsTopic", c.ClaimsTopic); err != nil {
		faults = append(faults, err)
	}
	if slices.Contains(c.Topics, c.ClaimsTopic) {
		faults = append(faults, ownership.Invalid("Topics", fmt.Sprintf("%.60q", c.ClaimsTopic), "must not hold the claims topic", "choose another ClaimsTopic"))
	}
	least := 3
	if c.AllowSingleReplica {
		least = 1
	}
	if c.Replicas < least || c.Replicas > 1<<15-1 {
		faults = append(faults, ownership.Invalid("Replicas", c.Replicas, fmt.Sprintf("must be from %d to %d", least, 1<<15-1), "use 3; AllowSingleReplica accepts fewer, for development"))
	}
	if c.TokenFloor < 0 || c.TokenFloor > MaxTokenFloor {
		faults = append(faults, ownership.Invalid("TokenFloor", c.TokenFloor, fmt.Sprintf("must be from 0 to %d", MaxTokenFloor), "use the highest token that a fence has seen"))
	}
	return errors.Join(faults...)
}

// validate reports every fault of c.
func (c Config) validate() error {
	faults := []error{c.validateClaims(), c.Timing.Validate()}
	if c.Group == "" || len(c.Group) > maxGroup {
		faults = append(faults, ownership.Invalid("Group", fmt.Sprintf("%.60q (%d bytes)", c.Group, len(c.Group)), fmt.Sprintf("must be 1 to %d bytes", maxGroup), "name the consumer group"))
	}
	if err := c.validateSlots(); err != nil {
		faults = append(faults, err)
	}
	if len(c.Topics) == 0 && c.Slots == 0 {
		faults = append(faults, ownership.Invalid("Topics", "empty", "must name at least one topic", "name those whose partitions are owned"))
	}
	seen := map[string]bool{}
	for i, topic := range c.Topics {
		field := "Topics[" + strconv.Itoa(i) + "]"
		if err := checkTopicName(field, topic); err != nil {
			faults = append(faults, err)
		} else if seen[topic] {
			faults = append(faults, ownership.Invalid(field, fmt.Sprintf("%.60q", topic), "must not be there twice", "remove one"))
		}
		seen[topic] = true
	}
	if err := ownership.CheckOwner(c.Owner); err != nil {
		faults = append(faults, err)
	}
	faults = append(faults, c.validateTimings()...)
	return errors.Join(faults...)
}

// validateSlots reports what is wrong with Slots, and with Topics beside it.
func (c Config) validateSlots() error {
	var faults []error
	if c.Slots < 0 || c.Slots > maxSlots {
		faults = append(faults, ownership.Invalid("Slots", c.Slots, fmt.Sprintf("must be from 0 to %d", maxSlots), "leave it 0 if you own the partitions of topics of your own"))
	}
	if c.Slots != 0 && len(c.Topics) > 0 && !slices.Equal(c.Topics, []string{c.slotsTopic()}) {
		faults = append(faults, ownership.Invalid("Topics", fmt.Sprintf("%.60q", c.Topics), "must be empty if Slots is set", "set one of the two"))
	}
	return errors.Join(faults...)
}

// maxRebalance leaves room for the longest session twice.
const maxRebalance = 3 * ownership.MaxTTL

// validateTimings reports what the group's protocol adds to Timing.Validate.
func (c Config) validateTimings() (faults []error) {
	sound := func(field string, d, most time.Duration) bool {
		if d <= 0 || d > most {
			if field != "Timing.TTL" { // Timing.Validate has said so
				faults = append(faults, ownership.Invalid(field, d, fmt.Sprintf("must be positive and at most %v", most), "leave it 0 for its default"))
			}
			return false
		}
		if d%time.Millisecond != 0 {
			faults = append(faults, ownership.Invalid(field, d, "must be whole milliseconds, as the protocol counts", "round it"))
		}
		return true
	}
	ttl, rebalance := sound("Timing.TTL", c.Timing.TTL, ownership.MaxTTL), sound("RebalanceTimeout", c.RebalanceTimeout, maxRebalance)
	if least := c.Timing.TTL + c.Timing.RequestTimeout; ttl && rebalance && c.Timing.Usable() > c.Timing.RequestTimeout && c.RebalanceTimeout < least {
		faults = append(faults, ownership.Invalid("RebalanceTimeout", c.RebalanceTimeout,
			fmt.Sprintf("must be at least Timing.TTL + Timing.RequestTimeout = %v + %v", c.Timing.TTL, c.Timing.RequestTimeout),
			"raise it: a member whose work takes until its deadline is put out of the group otherwise, with all that it holds"))
	}
	return faults
}
