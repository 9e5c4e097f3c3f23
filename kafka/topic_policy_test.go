package kafka

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// refuseSettings makes the brokers refuse each new topic that has a setting for which refused returns true.
func refuseSettings(c *kfake.Cluster, code *kerr.Error, refused func(name, value string) bool) {
	c.ControlKey(int16(kmsg.CreateTopics), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		topic := req.(*kmsg.CreateTopicsRequest).Topics[0]
		for _, setting := range topic.Configs {
			if refused(setting.Name, *setting.Value) {
				resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
				resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: code.Code, ErrorMessage: new("we forbid " + setting.Name)}}
				return resp, nil, true
			}
		}
		return nil, nil, false
	})
}

func TestClaimsTopicKeepsTheAcceptedSettings(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, code := range []*kerr.Error{kerr.PolicyViolation, kerr.InvalidConfig, kerr.InvalidRequest, kerr.UnknownServerError} {
			c, opts := fakeBrokers(t, 3)
			refuseSettings(c, code, func(name, value string) bool { return name == "segment.ms" || value == "16777216" })
			if err := CreateClaimsTopic(testContext(t), Config{Group: "g"}, opts...); err != nil {
				t.Fatal(err)
			}
			is, err := kclient.DescribeSettings(testContext(t), admin(t, opts), "g-claims")
			if err != nil || is[segmentBytes] != "67108864" || is["delete.retention.ms"] != "600000" || is[minInSync] != "2" {
				t.Errorf("%s: created with %v, %v", code.Message, is, err)
			}
		}
	})
}

func TestClaimsTopicIsNeverCreatedWithoutCompaction(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		refuseSettings(c, kerr.PolicyViolation, func(name, _ string) bool { return name == kclient.CleanupPolicy })
		err := CreateClaimsTopic(testContext(t), Config{Group: "g"}, opts...)
		if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "we forbid cleanup.policy") {
			t.Errorf("got %v", err)
		}
		if topicExists(testContext(t), admin(t, opts), "g-claims") {
			t.Error("the topic was created")
		}
	})
}

func TestTopicThatAPolicyMakesUnsafeIsRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := fakeBrokers(t, 3)
		refuseSettings(c, kerr.PolicyViolation, func(name, _ string) bool { return name == minInSync })
		for _, want := range []string{"we forbid min.insync.replicas", "min.insync.replicas is 1"} { // The second start finds the topic.
			_, err := Open(testContext(t), Config{Group: "g", Owner: "a"}, opts...)
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestLimitOnGroupsIsExplained(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.PolicyViolation, Count: -1})
		if _, err := w.tryStart("a"); !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "if the cluster limits their number") {
			t.Errorf("got %v", err)
		}
	})
}
