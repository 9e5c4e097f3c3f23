package kafka

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// Settings of the claims topic that are checked.
const (
	minInSync      = "min.insync.replicas"
	segmentBytes   = compacted.SegmentBytes
	uncleanEnabled = "unclean.leader.election.enable"
)

// noTopicID is reported by brokers that do not support topic ids.
const noTopicID = "00000000000000000000000000000000"

type topicDescription struct {
	id                   string
	partitions, replicas int
	settings             map[string]string
	denied               error // Why there are no settings, if the brokers withhold them.
}

// isWithheld reports whether an ACL or a vendor's rule forbids DescribeConfigs.
func isWithheld(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidRequest) || errors.Is(err, kerr.UnsupportedVersion)
}

// errNoClaimsTopic matches the finding of a missing claims topic.
var errNoClaimsTopic = errors.New("the claims topic is missing")

const remedyNoClaimsTopic = "create it with CreateClaimsTopic, or check the topic name and its Describe ACL"

func (r *Report) inspectClaimsTopic(ctx context.Context, admin *kadm.Client, cfg Config) (id string, err error) {
	detail, id, err := kclient.DescribeTopic(ctx, admin, cfg.ClaimsTopic)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		r.add(Error, "topic "+cfg.ClaimsTopic, kclient.MissingTopic, "must exist", remedyNoClaimsTopic)
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return id, r.inspectClaimsConfig(ctx, admin, cfg, detail)
}

// inspectClaimsConfig checks an existing claims topic. It gives a lagging broker five seconds to learn of it.
func (r *Report) inspectClaimsConfig(ctx context.Context, admin *kadm.Client, cfg Config, detail kadm.TopicDetail) error {
	for tries := 100; ; tries-- {
		switch settings, err := kclient.DescribeSettings(ctx, admin, cfg.ClaimsTopic); {
		case err == nil, isWithheld(err):
			r.checkClaimsTopic(cfg, topicDescription{
				id: hex.EncodeToString(detail.ID[:]), partitions: len(detail.Partitions), replicas: len(detail.Partitions[0].Replicas),
				settings: settings, denied: kclient.WithACL(err, "DescribeConfigs on topic "+cfg.ClaimsTopic),
			})
			return nil
		case tries == 0, !errors.Is(err, kerr.UnknownTopicOrPartition), retry.Sleep(ctx, 50*time.Millisecond) != nil:
			return fmt.Errorf("reading the configuration of topic %s: %w", cfg.ClaimsTopic, kclient.WithRemedy(err))
		}
	}
}

func (r *Report) checkClaimsTopic(cfg Config, t topicDescription) {
	fail := func(field string, value any, rule, remedy string) {
		r.add(Error, "topic "+cfg.ClaimsTopic+": "+field, value, rule, remedy)
	}
	setting := func(name string) (string, bool) {
		v, ok := t.settings[name]
		if !ok {
			r.Unchecked = append(r.Unchecked, fmt.Sprintf("%s of topic %s: %v", name, cfg.ClaimsTopic, cmp.Or(t.denied, errNotReported)))
		}
		return v, ok
	}
	const alter, development = "alter the topic's configuration", ", or set AllowSingleReplica for development"
	if t.id == noTopicID {
		fail("id", "none", "must have one, because only the id reveals a recreated topic",
			"upgrade the brokers and their metadata version to Kafka 2.8 or later, or to a release of your vendor that has topic ids; kgo.MaxVersions must allow 2.8 too")
	}
	if t.partitions != 1 {
		fail("partitions", t.partitions, "must be 1, because tokens are positions in one log", "choose another ClaimsTopic")
	}
	if v, ok := setting(kclient.CleanupPolicy); ok && v != "compact" {
		fail(kclient.CleanupPolicy, strconv.Quote(v), `must be "compact", because deleting records can lower tokens`, alter)
	}
	if v, ok := setting(uncleanEnabled); ok && v != "false" {
		fail(uncleanEnabled, strconv.Quote(v), `must be "false", because an unclean election loses claims`, alter)
	}
	if t.replicas < 3 && !cfg.AllowSingleReplica {
		fail("replicas", t.replicas, "must be at least 3", "add replicas"+development)
	}
	if compacted.HasLargeSegments(t.settings, cfg.queueMode()) {
		const rule = "should be small, because each process reads the whole uncompacted segment when it starts"
		r.add(Warning, "topic "+cfg.ClaimsTopic+": "+segmentBytes, t.settings[segmentBytes], rule, cfg.segmentsRemedy())
	}
	v, ok := setting(minInSync)
	switch n, err := strconv.Atoi(v); {
	case !ok:
	case err != nil || n < 1:
		fail(minInSync, strconv.Quote(v), "must be a positive number", alter)
	case n < 2 && !cfg.AllowSingleReplica:
		fail(minInSync, n, "must be at least 2, so that claims survive the loss of a disk", alter+development)
	case t.replicas > 1 && n >= t.replicas:
		fail(minInSync, n, fmt.Sprintf("must be less than the number of replicas, %d, so that claims succeed while a broker is down", t.replicas), alter)
	}
}

// segmentsRemedy names the command that shrinks the segments of the claims topic, and the settings for other tools.
func (c Config) segmentsRemedy() string {
	command := "tenure schema apply --group=" + shellWord(c.Group)
	if c.ClaimsTopic != kafkaname.Claims(c.Group) {
		command += " --claims-topic=" + c.ClaimsTopic
	}
	if c.AllowSingleReplica {
		command += " --allow-single-replica"
	}
	var settings []string
	for _, limit := range compacted.SmallSegments() {
		settings = append(settings, limit.Best())
	}
	return fmt.Sprintf("with the ACL AlterConfigs on the topic, set %s, or run: %s", strings.Join(settings, " and "), command)
}

// shellWord quotes a group's name if a shell needs that.
func shellWord(name string) string {
	if kafkaname.IsTopic(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// checkOwnedTopics checks Config.Topics, or the slots topic.
func (r *Report) checkOwnedTopics(cfg Config, topics kadm.TopicDetails) error {
	remedy := "create it, or check the topic name and its Describe ACL"
	if cfg.Slots > 0 {
		remedy = "create it with CreateSlotsTopic"
	}
	var errs []error
	for _, name := range cfg.Topics {
		switch t := topics[name]; {
		case t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			errs = append(errs, fmt.Errorf("describing topic %s: %w", name, kclient.WithACL(t.Err, "Read on topic "+name)))
		case t.Err != nil || len(t.Partitions) == 0:
			r.add(Error, "topic "+name, kclient.MissingTopic, "must exist", remedy)
		case cfg.Slots > 0 && len(t.Partitions) != cfg.Slots:
			r.add(Error, "topic "+name+": partitions", len(t.Partitions), fmt.Sprintf("must be Slots = %d", cfg.Slots),
				"set Slots to the partition count; changing the count remaps resources")
		}
	}
	return errors.Join(errs...)
}
