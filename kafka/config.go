package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/ownership"
)

// Config names a group of processes and what they own. Zero values select defaults. With none of Topics, TopicPattern and Slots,
// the group is in the queue mode.
type Config struct {
	// Group names the processes that exclude each other, in at most 255 bytes. They must all use this package, except while
	// Workers replace other consumers, and have the same Topics, Slots, ClaimsTopic and timings. With Topics or Slots it is
	// their consumer group. In the queue mode, each process has a group of its own, whose name starts with Group + "-session-".
	Group string
	// Topics are the topics whose partitions are owned. Each partition is a slot, and its resource name is
	// "topic/partition".
	Topics []string
	// TopicPattern replaces Topics for a sink, or a [Worker] without StateTopic and CoPartitioned. It is a regular expression of
	// package regexp, and must match a topic's whole name, as in `db\.public\..*`. It may match nothing yet.
	//
	// The topics are listed every 10 s. One that is created after the group's first start with the pattern is read from its first
	// record, whatever kgo.ConsumeStartOffset is. That still holds after you narrow or remove the pattern. A pause does not cover new
	// topics. A deleted topic is dropped, and its unread records are lost. The group's own topics, its DeadLetterTopic and names that
	// start with two underscores never match. The topics of other groups can, so start the pattern with a prefix that only your inputs
	// have. A topic that the ACLs hide is skipped without a report.
	TopicPattern string
	// Slots, from 1 to 10,000, spreads long-running named jobs evenly over the members. The group then shares the
	// partitions of an empty topic, Group + "-slots" (see [CreateSlotsTopic]), and every name hashes to one of
	// them. Each name has its own tenure, but only the member that has its slot can acquire it, so all members
	// should ask for the same names. Do not change the number while a member runs.
	Slots int

	// ClaimsTopic stores this group's claims. New refuses a topic that another group has used. Default: Group
	// + "-claims".
	ClaimsTopic string
	// Replicas is the replication factor of the topics that this package creates. Less than 3 requires
	// AllowSingleReplica. Default 3, or 1 if AllowSingleReplica is set and the cluster has fewer than 3 brokers.
	Replicas int
	// AllowSingleReplica accepts a claims topic with fewer than 3 replicas or with min.insync.replicas=1. It is the
	// only field that a single broker needs. Use it only for development: a lost disk then loses tokens.
	AllowSingleReplica bool

	// Owner is a readable name for this process; see [ownership.Owner]. It is required.
	Owner string
	// Timing sets the lease; see [ownership.Timing]. TTL is the group's session timeout, in whole
	// milliseconds. Skew only has to cover the drift between a broker's timer and this process's clock within
	// one session.
	Timing ownership.Timing
	// RebalanceTimeout is how long the group waits for a member to give up partitions before evicting it. It must be whole
	// milliseconds and at least Timing.TTL + Timing.RequestTimeout. Default: twice the TTL, or TTL + Timing.Drain if that is more. A
	// lower value can shorten the drain in a rebalance. In a group with other consumers, set it to their rebalance timeout, or a
	// rebalance that waits for one of them ends every tenure.
	RebalanceTimeout time.Duration
	// AllowShortSession accepts a TTL below the time that the cluster needs to fence a frozen broker. One
	// frozen broker can then end every tenure in the group.
	AllowShortSession bool

	// Hooks receive events, including those of Fences and Workers. Default: warnings go to slog.Default().
	Hooks ownership.Hooks
	// TokenFloor makes every new token exceed it. After a return to an older or restored claims topic, set it to the time
	// of that return in Unix microseconds. In the queue mode, a floor above the group's tokens ends all its tenures once. At most [MaxTokenFloor].
	TokenFloor ownership.Token

	// SessionFile is the path of a local file that makes failover quick when the process crashes and its host does not. A successor
	// with the same file ends the session at once instead of after the TTL. So does [EndSessions].
	//
	// Each replica needs its own file, at a path that survives a restart. The clients of one process can share it. It
	// needs Linux. Default: none.
	SessionFile string

	fitReplicas bool        // Replicas is the default, which a small development cluster may lower.
	clock       clock.Clock // Set by tests.
}

// maxSlots is a practical limit on the partitions of one topic.
const maxSlots = 10_000

func (c Config) slotsTopic() string { return kafkaname.Slots(c.Group) }

func (c Config) queueMode() bool { return len(c.Topics) == 0 && c.TopicPattern == "" && c.Slots == 0 }

func (c Config) mapping() slotname.Mapping { return slotname.Mapping{Topics: c.Topics, Slots: c.Slots} }

func (c Config) groupInfo(cl *kgo.Client) groupinfo.Client {
	return groupinfo.Client{Kgo: cl, Group: c.Group, Timeout: c.Timing.RequestTimeout}
}

func (c Config) withDefaults() Config {
	c.Hooks = hookutil.Resolve(c.Hooks)
	if c.ClaimsTopic == "" && c.Group != "" {
		c.ClaimsTopic = kafkaname.Claims(c.Group)
	}
	if c.Slots != 0 && len(c.Topics) == 0 && c.Group != "" {
		c.Topics = []string{c.slotsTopic()}
	}
	if c.Replicas == 0 {
		c.Replicas = kafkaname.DefaultReplicas
		c.fitReplicas = c.AllowSingleReplica
	}
	c.Timing = c.Timing.WithDefaults()
	if c.RebalanceTimeout == 0 {
		c.RebalanceTimeout = rebalanceTimeoutFor(c.Timing)
	}
	return c
}

// rebalanceTimeoutFor returns a timeout that permits the whole Timing.Drain. It is valid even if the timing is not.
func rebalanceTimeoutFor(t ownership.Timing) time.Duration {
	wholeMillis := func(d time.Duration) time.Duration {
		d = min(max(d, time.Millisecond), ownership.MaxTTL)
		return (d + time.Millisecond - 1).Truncate(time.Millisecond)
	}
	return wholeMillis(t.TTL) + wholeMillis(max(t.TTL, t.Drain))
}

// validateClaims checks the fields that the claims topic depends on.
func (c Config) validateClaims() error {
	var errs []error
	if c.ClaimsTopic == "" {
		errs = append(errs, ownership.Invalid("ClaimsTopic", `""`, "must not be empty without a Group", "set Group"))
	} else if err := kclient.CheckTopicName("ClaimsTopic", c.ClaimsTopic); err != nil {
		errs = append(errs, err)
	}
	if slices.Contains(c.Topics, c.ClaimsTopic) {
		errs = append(errs, ownership.Invalid("Topics", fmt.Sprintf("%.60q", c.ClaimsTopic), "must not include the claims topic", "choose another ClaimsTopic"))
	}
	least := 3
	if c.AllowSingleReplica {
		least = 1
	}
	if c.Replicas < least || c.Replicas > 1<<15-1 {
		errs = append(errs, ownership.Invalid("Replicas", c.Replicas,
			fmt.Sprintf("must be from %d to %d", least, 1<<15-1), "use 3; AllowSingleReplica accepts fewer, for development"))
	}
	if c.TokenFloor < 0 || c.TokenFloor > MaxTokenFloor {
		errs = append(errs, ownership.Invalid("TokenFloor", c.TokenFloor,
			fmt.Sprintf("must be from 0 to %d", MaxTokenFloor), "use the highest token that a fence has seen"))
	}
	return errors.Join(errs...)
}

// validate reports all invalid fields at once.
func (c Config) validate() error {
	errs := []error{c.validateClaims(), c.Timing.Validate(), c.validateGroup(), c.validatePattern()}
	if err := c.validateSlots(); err != nil {
		errs = append(errs, err)
	}
	seen := map[string]bool{}
	for i, topic := range c.Topics {
		field := "Topics[" + strconv.Itoa(i) + "]"
		if err := kclient.CheckTopicName(field, topic); err != nil {
			errs = append(errs, err)
		} else if seen[topic] {
			errs = append(errs, ownership.Invalid(field, fmt.Sprintf("%.60q", topic), "must not be listed twice", "remove one"))
		}
		seen[topic] = true
	}
	if err := ownership.CheckOwner(c.Owner); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, c.validateTimings()...)
	return errors.Join(errs...)
}

func (c Config) validateGroup() error {
	if c.Group == "" || len(c.Group) > claimlog.MaxGroup {
		return ownership.Invalid("Group", fmt.Sprintf("%.60q (%d bytes)", c.Group, len(c.Group)),
			fmt.Sprintf("must be 1 to %d bytes", claimlog.MaxGroup), "name the consumer group")
	}
	return nil
}

func (c Config) validateSlots() error {
	var errs []error
	if c.Slots < 0 || c.Slots > maxSlots {
		errs = append(errs, ownership.Invalid("Slots", c.Slots, fmt.Sprintf("must be from 0 to %d", maxSlots), "leave it 0 for locks, or to own the partitions of Topics"))
	}
	if c.Slots != 0 && len(c.Topics) > 0 && !slices.Equal(c.Topics, []string{c.slotsTopic()}) {
		errs = append(errs, ownership.Invalid("Topics", fmt.Sprintf("%.60q", c.Topics), "must be empty if Slots is set", "set one of the two"))
	}
	return errors.Join(errs...)
}

// maxRebalance exceeds the default RebalanceTimeout of the longest TTL.
const maxRebalance = 3 * ownership.MaxTTL

// validateTimings checks the rules that the group protocol adds to Timing.Validate.
func (c Config) validateTimings() (errs []error) {
	inRange := func(field string, d, limit time.Duration) bool {
		if d <= 0 || d > limit {
			if field != "Timing.TTL" { // Timing.Validate reports that one.
				errs = append(errs, ownership.Invalid(field, d, fmt.Sprintf("must be positive and at most %v", limit), "leave it 0 for its default"))
			}
			return false
		}
		if d%time.Millisecond != 0 {
			errs = append(errs, ownership.Invalid(field, d, "must be whole milliseconds", "round it"))
		}
		return true
	}
	ttl, rebalance := inRange("Timing.TTL", c.Timing.TTL, ownership.MaxTTL), inRange("RebalanceTimeout", c.RebalanceTimeout, maxRebalance)
	if least := c.Timing.TTL + c.Timing.RequestTimeout; ttl && rebalance && c.Timing.Usable() > c.Timing.RequestTimeout && c.RebalanceTimeout < least {
		errs = append(errs, ownership.Invalid("RebalanceTimeout", c.RebalanceTimeout,
			fmt.Sprintf("must be at least Timing.TTL + Timing.RequestTimeout = %v + %v", c.Timing.TTL, c.Timing.RequestTimeout),
			"raise it, or a member that drains until its deadline is evicted"))
	}
	return errs
}

// MaxTokenFloor is the highest Config.TokenFloor.
const MaxTokenFloor ownership.Token = claimlog.MaxBase
