package kafka

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// identity is appended, after identityMarker, to the user data of a member's subscription. Assignors ignore
// the extra bytes, and the coordinator forgets them when the member leaves.
type identity struct {
	Owner   string   `json:"owner"`
	Address string   `json:"address,omitempty"`
	Yield   []string `json:"yield,omitempty"` // Slots that the leader should assign to another member.
}

const identityMarker = "\x00tenure/1"

func withIdentity(subscription []byte, id identity) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	_ = meta.ReadFrom(subscription) // kgo has just encoded it.
	text, _ := json.Marshal(id)
	meta.UserData = slices.Concat(meta.UserData, []byte(identityMarker), text)
	return meta.AppendTo(nil)
}

// identityOf returns the zero identity for a member that sends none.
func identityOf(subscription *kmsg.ConsumerMemberMetadata) (id identity) {
	_, text, _ := bytes.Cut(subscription.UserData, []byte(identityMarker))
	_ = json.Unmarshal(text, &id)
	return id
}

// groupMember is a member as DescribeGroups shows it. Its identity is zero if unknown.
type groupMember struct {
	identity
	host     string
	assigned bool // It has partitions.
}

// describeGroup returns the members by member id. Brokers show identities and assignments only while the
// group is stable, and the first release sends no identity, so owners are also looked up in the log.
func describeGroup(ctx context.Context, cl *kgo.Client, cfg *Config, log *claimlog.Log) (_ map[string]groupMember, stable bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 3*cfg.Timing.RequestTimeout)
	defer cancel()
	groups, err := kadm.NewClient(cl).DescribeGroups(ctx, cfg.Group)
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err
	}
	group := groups[cfg.Group]
	if err = cmp.Or(err, group.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, false, fmt.Errorf("describing group %s: %w", cfg.Group, kclient.WithACL(err, "Describe (to observe) or Read (to join) on group "+cfg.Group))
	}
	members, claimants := map[string]groupMember{}, sync.OnceValue(log.Claimants)
	for _, described := range group.Members {
		m := groupMember{host: strings.TrimPrefix(described.ClientHost, "/")}
		if join, ok := described.Join.AsConsumer(); ok {
			m.identity = identityOf(join)
		}
		if m.Owner == "" {
			m.Owner = claimants()[described.MemberID]
		}
		if assignment, ok := described.Assigned.AsConsumer(); ok {
			m.assigned = len(assignment.Topics) > 0
		}
		members[described.MemberID] = m
	}
	return members, group.State == "Stable", nil
}

// reportForeignMembers reports consumers that do not use Tenure to OnTrouble, after each rebalance.
func (o *Ownership) reportForeignMembers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.membersChanged:
		}
		_ = retry.Sleep(ctx, o.timing.RenewEvery) // Members of the first release are known only by their claims.
		log, err := o.currentLog()
		if err != nil {
			continue
		}
		members, stable, err := describeGroup(ctx, o.cl, &o.cfg, log)
		if txnclient.Classify(err) == txnclient.Transient {
			o.membersChanged.notify()
		}
		for id, m := range members {
			// An unassigned member of a slots group is most likely a standby of the first release.
			if stable && m.Owner == "" && (m.assigned || o.cfg.Slots == 0) {
				o.reportTrouble(ownership.TroubleEvent{Resource: o.cfg.Group, Attempt: 1, Err: fmt.Errorf(
					"member %.100q at %.60q does not use Tenure, or is an idle older release; "+
						"its partitions get no tenure, so stop it or give it another group", id, m.host)})
			}
		}
	}
}
