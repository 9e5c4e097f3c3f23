package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// Values of segment.bytes, segment.ms and delete.retention.ms.
const (
	defaultLimits = "1073741824 604800000 86400000"
	shrunkLimits  = "16777216 3600000 86400000"
)

var limitNames = []string{"segment.bytes", "segment.ms", "delete.retention.ms"}

func createWithLimits(t *testing.T, admin *kadm.Client, topic, policy, limits string) {
	settings := map[string]*string{"cleanup.policy": &policy, "unclean.leader.election.enable": new("false")}
	for i, value := range strings.Fields(limits) {
		settings[limitNames[i]] = &value
	}
	_, err := admin.CreateTopic(t.Context(), 1, 1, settings, topic)
	testutil.Must(t, err)
}

func wantLimits(t *testing.T, admin *kadm.Client, topic, want string) {
	t.Helper()
	described, err := admin.DescribeTopicConfigs(t.Context(), topic)
	testutil.Must(t, err)
	settings := map[string]string{}
	for _, setting := range described[0].Configs {
		settings[setting.Key] = setting.MaybeValue()
	}
	for i, value := range strings.Fields(want) {
		if name := limitNames[i]; settings[name] != value {
			t.Errorf("topic %s has %s=%s, want %s", topic, name, settings[name], value)
		}
	}
}

func TestSchemaApplyShrinksOnlyTheGroupsLargeSegments(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		admin := adminOf(t, fake)
		const smallLimits = "2000000 60000 86400000"
		topics := []struct{ name, policy, before, after string }{
			{"app-claims", "compact", defaultLimits, shrunkLimits},
			{"app-checkpoints", "compact", defaultLimits, shrunkLimits},
			{"app-shards-a-claims", "compact", defaultLimits, shrunkLimits},
			{"app-shards-a-slots", "delete", defaultLimits, defaultLimits},
			{"app-run-small-claims", "compact", smallLimits, smallLimits},
			{"app-run-small-slots", "delete", defaultLimits, defaultLimits},
			{"app-run-insurance-claims", "delete", defaultLimits, defaultLimits},
			{"app-run-insurance-slots", "delete", defaultLimits, defaultLimits},
			{"other-claims", "compact", defaultLimits, defaultLimits},
			{"other-slots", "delete", defaultLimits, defaultLimits},
			{"web-shards-a-claims", "compact", defaultLimits, shrunkLimits},
		}
		for _, topic := range topics {
			createWithLimits(t, admin, topic.name, topic.policy, topic.before)
		}
		c.want(0, "topic app-claims now has segment.bytes=16777216", "schema", "apply", "--group=app")
		c.want(0, "ready", "schema", "apply", "--job=report")
		c.want(0, "ready", "schema", "apply", "--group=web-shards-a") // As in the warning of a shard set.
		for _, topic := range topics {
			wantLimits(t, admin, topic.name, topic.after)
		}
		if out := c.want(0, "ready", "schema", "apply", "--group=app"); strings.Contains(out, "segment") {
			t.Errorf("the second call says: %s", out)
		}
	})
}

func TestRemedyForLargeSegmentsEndsTheWarning(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		createWithLimits(t, adminOf(t, fake), "locks", "compact", defaultLimits)
		createWithLimits(t, adminOf(t, fake), "app-slots", "delete", defaultLimits)
		member(t, fake, kafka.Config{Group: "app", ClaimsTopic: "locks", Slots: 1})
		doctor := []string{"doctor", "--group=app", "--claims-topic=locks"}
		_, remedy, _ := strings.Cut(c.want(0, "segment.bytes", doctor...), "run: tenure ")
		remedy, _, _ = strings.Cut(remedy, "\n")
		c.want(0, "ready", strings.Fields(remedy)...)
		if out := c.want(0, "passed", doctor...); strings.Contains(out, "segment") {
			t.Errorf("after the remedy: %s", out)
		}
	})
}

func TestSchemaApplyOnlyWarnsOfARefusedChange(t *testing.T) {
	t.Parallel()
	for _, refusal := range []struct {
		request kmsg.Key
		code    *kerr.Error
		want    string
	}{
		{kmsg.IncrementalAlterConfigs, kerr.TopicAuthorizationFailed, "AlterConfigs"},
		{kmsg.IncrementalAlterConfigs, kerr.PolicyViolation, "ask the cluster's operators"},
		{kmsg.DescribeConfigs, kerr.TopicAuthorizationFailed, "were not checked"},
	} {
		testutil.Bubble(t, func(t *testing.T) {
			c, fake := onVirtualKafka(t)
			createWithLimits(t, adminOf(t, fake), "app-claims", "compact", defaultLimits)
			fault := fake.Fault(kfake.Fault{Keys: []kmsg.Key{refusal.request}, Err: refusal.code, Count: -1})
			c.want(0, refusal.want, "schema", "apply", "--group=app")
			fault.Remove()
			wantLimits(t, adminOf(t, fake), "app-claims", defaultLimits)
		})
	}
}

func TestSchemaApplyTakesTheSizeThatAPolicyAccepts(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		createWithLimits(t, adminOf(t, fake), "app-claims", "compact", defaultLimits)
		fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.IncrementalAlterConfigs}, Err: kerr.PolicyViolation})
		c.want(0, "ready", "schema", "apply", "--group=app")
		wantLimits(t, adminOf(t, fake), "app-claims", "67108864 3600000 86400000")
	})
}
