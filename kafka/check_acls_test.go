package kafka

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// securedFixture has a user who may do everything, except what a test denies.
type securedFixture struct {
	*testing.T
	cluster  *kfake.Cluster
	opts     []kgo.Opt
	cfg      Config
	reported kafkatest.Troubles
}

func denyTopic(topic string, operation kmsg.ACLOperation) kfake.ACL {
	return kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation}
}

var (
	denyGroup = kfake.ACL{Resource: kmsg.ACLResourceTypeGroup, Name: "g", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead}
	denyIDs   = kfake.ACL{Resource: kmsg.ACLResourceTypeTransactionalId, Name: "g/", Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationWrite}
)

func withDenied(t *testing.T, denied []kfake.ACL, test func(*securedFixture)) {
	acls := slices.Clone(denied)
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		acls = append(acls, kfake.ACL{Resource: kind, Name: "*", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true})
	}
	synctest.Test(t, func(t *testing.T) {
		s := &securedFixture{T: t}
		s.cluster, s.opts = fakeBrokers(t, 3, kfake.SeedTopics(1, "a", "b", "dead", "out"),
			kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "user", "user", acls...))
		s.opts = slices.Clip(append(s.opts, kgo.DefaultProduceTopic("out")))
		s.cfg = Config{Group: "g", Topics: []string{"a", "b"}, Owner: "o", Hooks: ownership.Hooks{&s.reported}}
		testutil.Must(t, CreateClaimsTopic(t.Context(), s.cfg, s.login("admin")...))
		if slices.Contains(denied, denyGroup) {
			s.denyHeartbeats()
		}
		test(s)
	})
}

// denyHeartbeats makes kfake check the ACL before it looks for the group, as brokers do.
func (s *securedFixture) denyHeartbeats() {
	s.cluster.ControlKey(kmsg.Heartbeat.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
		return resp, nil, true
	})
}

func (s *securedFixture) login(user string) []kgo.Opt {
	return append(s.opts, kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()))
}

func (s *securedFixture) startAndClose() error {
	handle := func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
	w, err := NewWorker(s.Context(), WorkerConfig{Config: s.cfg, Handle: handle, DeadLetterTopic: "dead"}, s.login("user")...)
	return errors.Join(err, w.Close(s.Context()))
}

const aclAdvice = "the brokers deny permissions; grant the ACLs "

func TestWorkerFailsOnlyWithoutAnACLThatItNeeds(t *testing.T) {
	const read, write, all = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationAll
	const ids = "Write on transactional ids with the prefix g/"
	for _, c := range []struct {
		denied  []kfake.ACL
		refusal error // Nil if the Worker starts.
		grants  string
	}{
		{nil, nil, ""},
		{[]kfake.ACL{denyGroup}, kerr.GroupAuthorizationFailed, "Read on group g"},
		{[]kfake.ACL{denyIDs}, kerr.TransactionalIDAuthorizationFailed, ids},
		{[]kfake.ACL{denyTopic("g-claims", write)}, kerr.TopicAuthorizationFailed, "Write on topic g-claims"},
		{[]kfake.ACL{denyTopic("a", read), denyTopic("b", read)}, kerr.TopicAuthorizationFailed, "Read on topic a, Read on topic b"},
		{[]kfake.ACL{denyTopic("b", all), denyTopic("dead", write)}, kerr.TopicAuthorizationFailed, "Read on topic b, Write on topic dead (for output)"},
		{[]kfake.ACL{denyTopic("g-claims", all), denyGroup, denyIDs}, kerr.TopicAuthorizationFailed, "Read on topic g-claims, Write on topic g-claims, Read on group g, " + ids},
		{[]kfake.ACL{denyTopic("b", read)}, nil, "Read on topic b"},
		{[]kfake.ACL{denyTopic("dead", write), denyTopic("out", read)}, nil, "Write on topic dead (for output), Read on topic out (to confirm transactions)"},
	} {
		withDenied(t, c.denied, func(s *securedFixture) {
			err := s.startAndClose()
			if !errors.Is(err, c.refusal) || err != nil && !strings.HasSuffix(err.Error(), aclAdvice+c.grants) {
				s.Errorf("without %s: %v", c.grants, err)
			}
			warns := c.refusal == nil && c.grants != ""
			if (s.reported.Heard(aclAdvice+c.grants) == 1) != warns {
				s.Errorf("without %s, the warnings are %q", c.grants, s.reported.Texts)
			}
		})
	}
}

func TestUnreportedOperationsAreNotDenied(t *testing.T) {
	for _, operations := range []int32{math.MinInt32, 0} {
		withDenied(t, nil, func(s *securedFixture) {
			s.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				req := r.(*kmsg.MetadataRequest)
				if !req.IncludeTopicAuthorizedOperations {
					return nil, nil, false
				}
				s.cluster.KeepControl()
				resp := req.ResponseKind().(*kmsg.MetadataResponse)
				resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "127.0.0.1", Port: 9001}}
				for i, topic := range req.Topics {
					resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{
						Topic: topic.Topic, AuthorizedOperations: operations,
						// The other checks can see this response too.
						TopicID: [16]byte{1, byte(i)}, Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{0, 1, 2}}},
					})
				}
				return resp, nil, true
			})
			if err := s.startAndClose(); err != nil || s.reported.Heard(aclAdvice) > 0 {
				s.Errorf("%v; the warnings are %q", err, s.reported.Texts)
			}
		})
	}
}

func TestOnlyNewFenceWarnsAboutTheACLsOfWrites(t *testing.T) {
	for _, topics := range [][]string{{"a"}, nil} {
		withDenied(t, []kfake.ACL{denyIDs, denyTopic("out", kmsg.ACLOperationWrite)}, func(s *securedFixture) {
			s.cfg.Topics = topics
			client, err := Open(s.Context(), s.cfg, s.login("user")...)
			testutil.Must(s.T, err)
			defer client.Close(s.Context())
			atOpen := s.reported.Heard(aclAdvice)
			f, err := NewFence(s.Context(), client.Ownership, FenceConfig{})
			testutil.Must(s.T, err)
			f.Close()
			if atOpen > 0 || s.reported.Heard(aclAdvice+"Write on transactional ids") != 1 || s.reported.Heard("Write on topic out") != 1 {
				s.Errorf("the warnings are %q", s.reported.Texts)
			}
		})
	}
}

func TestSlowBrokerHidesNoMissingACL(t *testing.T) {
	for _, slow := range []int{1, 2} { // The second check follows after aclDelay.
		withDenied(t, []kfake.ACL{denyGroup}, func(s *securedFixture) {
			var asked int
			s.cluster.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				request := r.(*kmsg.MetadataRequest)
				isOutput := func(topic kmsg.MetadataRequestTopic) bool { return topic.Topic != nil && *topic.Topic == "out" }
				if !request.IncludeTopicAuthorizedOperations || !slices.ContainsFunc(request.Topics, isOutput) {
					return nil, nil, false
				}
				asked++
				return nil, nil, asked == slow // It gets no response.
			})
			if err := s.startAndClose(); err == nil || !strings.HasSuffix(err.Error(), aclAdvice+"Read on group g") {
				s.Errorf("after a timeout of check %d: %v", slow, err)
			}
		})
	}
}
