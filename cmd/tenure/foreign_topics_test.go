package main

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// sharedCluster has the service app, whose leader is on web-1. The command's user may describe all topics, but read only those of app.
type sharedCluster struct {
	cli
	fake   fakeKafka
	admin  []kgo.Opt
	client *kgo.Client
}

func allowed(operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) kfake.ACL {
	return kfake.ACL{Resource: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true}
}

var describeGroups = allowed(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "*")

func newSharedCluster(t *testing.T, acls ...kfake.ACL) sharedCluster {
	ownGroups := allowed(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, "app")
	ownGroups.Pattern = kmsg.ACLResourcePatternTypePrefixed
	acls = append(acls, ownGroups,
		allowed(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*"), allowed(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "app-claims"))
	var network kfake.VirtualNetwork
	c, fake := startKafka(t, network.DialContext, kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "admin", "secret"), kfake.User("PLAIN", "team", "secret", acls...), kfake.SeedTopics(1, "orders", "insurance-claims"))
	c.flags = append(c.flags, "--kafka-sasl=plain", "--kafka-user=team")
	s := sharedCluster{cli: c, fake: fake, admin: fake.options(kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism()))}
	s.client = s.connect()
	s.lead(kafka.Config{Group: "app"}, "leader")
	return s
}

func (s sharedCluster) connect(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, s.admin...)...)
	testutil.Must(s.T, err)
	s.Cleanup(client.Close)
	return client
}

func (s sharedCluster) create(cfg kafka.Config) kafka.Config {
	cfg.Owner = "web-1"
	cfg.AllowSingleReplica = true
	testutil.Must(s.T, kafka.CreateClaimsTopic(s.Context(), cfg, s.admin...))
	if cfg.Slots > 0 {
		testutil.Must(s.T, kafka.CreateSlotsTopic(s.Context(), cfg, s.admin...))
	}
	return cfg
}

func (s sharedCluster) lead(cfg kafka.Config, resource string) *kafka.Ownership {
	own, err := kafka.New(s.Context(), s.create(cfg), s.admin...)
	testutil.Must(s.T, err)
	s.Cleanup(func() { own.Close(context.Background()) })
	_, err = own.Acquire(s.Context(), resource)
	testutil.Must(s.T, err)
	return own
}

func (s sharedCluster) produce(topic string) {
	testutil.Must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Value: []byte("a")}).FirstErr())
}

// hideLeader makes the brokers report that a topic has no leader.
func (f fakeKafka) hideLeader(t *testing.T, client *kgo.Client, topic string) {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client)
	testutil.Must(t, err)
	var id [16]byte
	for _, described := range all.Topics {
		if *described.Topic == topic {
			id = described.TopicID
			described.Partitions[0].Leader = -1
			described.Partitions[0].ErrorCode = kerr.LeaderNotAvailable.Code
		}
	}
	isHidden := func(asked kmsg.MetadataRequestTopic) bool {
		return asked.TopicID == id || asked.Topic != nil && *asked.Topic == topic
	}
	f.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.KeepControl()
		asked := r.(*kmsg.MetadataRequest).Topics
		return all, nil, asked == nil || slices.ContainsFunc(asked, isHidden)
	})
}

func TestNameAloneMakesNoTopicOurs(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Setenv("TENURE_KAFKA_PASSWORD", "secret")
	readTopics := allowed(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*")
	for name, c := range map[string]struct {
		acls                     []kfake.ACL
		empty, leaderless, warns bool
	}{
		"unreadable":                      {warns: true},
		"unreadable with a visible group": {acls: []kfake.ACL{describeGroups}, warns: true},
		"readable":                        {acls: []kfake.ACL{readTopics, describeGroups}},
		"empty with a hidden group":       {acls: []kfake.ACL{readTopics}, empty: true},
		"empty with a visible group":      {acls: []kfake.ACL{readTopics, describeGroups}, empty: true},
		"leaderless":                      {acls: []kfake.ACL{readTopics, describeGroups}, leaderless: true, warns: true},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			s := newSharedCluster(t, c.acls...)
			if !c.empty {
				s.produce("insurance-claims")
			}
			s.connect(kgo.ConsumerGroup("insurance"), kgo.ConsumeTopics("insurance-claims"))
			settle()
			if c.leaderless {
				s.fake.hideLeader(s.T, s.client, "insurance-claims")
			}
			for command, want := range map[string]string{
				"status": "No problems found", "list": "web-1", "members": "web-1", "holder leader": "web-1", "status jobs": "JOB", "status sink": "no sink",
			} {
				out := s.want(0, want, strings.Fields(command)...)
				const notice = "if insurance-claims is Tenure's, pass --group=insurance"
				if strings.Contains(strings.Replace(out, notice, "", 1), "insurance") || command == "status" && strings.Contains(out, notice) != c.warns {
					t.Errorf("%s prints:\n%s", command, out)
				}
			}
			var doctor transcript
			s.execute(t.Context(), []string{"doctor"}, nil, &doctor, new(transcript))
			if strings.Contains(doctor.String(), "insurance") {
				t.Errorf("doctor prints:\n%s", &doctor)
			}
		}))
	}
}

func TestUnreadableTopicOfOursIsReported(t *testing.T) {
	t.Setenv("TENURE_KAFKA_PASSWORD", "secret")
	withTopics := kafka.Config{Group: "billing", Topics: []string{"orders"}}
	for name, start := range map[string]func(sharedCluster){
		"sessions": func(s sharedCluster) { s.lead(kafka.Config{Group: "billing"}, "leader") },
		"members":  func(s sharedCluster) { s.lead(withTopics, "orders/0") },
		"slots topic": func(s sharedCluster) {
			testutil.Must(s.T, s.lead(kafka.Config{Group: "billing", Slots: 1}, "leader").Close(s.Context()))
		},
		"offsets": func(s sharedCluster) {
			s.produce("orders")
			drop := func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
			w, err := kafka.NewWorker(s.Context(), kafka.WorkerConfig{Config: s.create(withTopics), Handle: drop}, s.admin...)
			testutil.Must(s.T, err)
			settle()
			testutil.Must(s.T, w.Close(s.Context()))
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			s := newSharedCluster(t, describeGroups)
			start(s)
			s.overview(3, "UNKNOWN group billing\n.*ACL Read on topic billing-claims")
			s.fake.hideLeader(s.T, s.client, "billing-claims")
			s.overview(3, "UNKNOWN group billing\n.*has no leader")
		}))
	}
}

func TestUnreadableTopicWithoutATraceIsReportedByANoticeAndWithItsGroup(t *testing.T) {
	t.Setenv("TENURE_KAFKA_PASSWORD", "secret")
	testutil.Bubble(t, func(t *testing.T) {
		s := newSharedCluster(t)
		s.lead(kafka.Config{Group: "billing"}, "leader") // The ACLs hide its session.
		s.overview(0, "if billing-claims is Tenure's, pass --group=billing")
		s.overview(3, "UNKNOWN group billing\n.*ACL Read on topic billing-claims", "--group=billing")
	})
}

func TestFailedSearchForTracesKeepsTheTopic(t *testing.T) {
	t.Setenv("TENURE_KAFKA_PASSWORD", "secret")
	for _, key := range []kmsg.Key{kmsg.ListGroups, kmsg.OffsetFetch, kmsg.DescribeGroups} {
		t.Run(key.Name(), inBubble(func(t *testing.T) {
			s := newSharedCluster(t, describeGroups)
			s.produce("insurance-claims")
			s.fake.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				s.fake.KeepControl()
				return nil, nil, key == kmsg.ListGroups || strings.Contains(string(r.AppendTo(nil)), "insurance")
			})
			s.overview(3, "UNKNOWN group insurance")
		}))
	}
}
