//go:build linux

package kafka_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// breakage is an operator's mistake on the server.
type breakage struct {
	name    string
	kinds   []string // The services that it affects. The usual size has only the first.
	warning string   // What the service logs, if anything.
	apply   func(s *service, network *testutil.Dialer) (repair func())
}

var (
	writingKinds = []string{"queue", "slots", "worker"}
	allKinds     = append(slices.Clip(serviceKinds), "jobs")
	breakages    = []breakage{
		{"OutputDenied", writingKinds, "AUTHORIZATION", func(s *service, _ *testutil.Dialer) func() {
			return s.deny(kadm.NewACLs().Topics(s.output))
		}},
		{"TransactionsDenied", []string{"slots", "queue", "worker"}, "AUTHORIZATION", func(s *service, _ *testutil.Dialer) func() {
			return s.deny(kadm.NewACLs().TransactionalIDs(s.cfg.Group))
		}},
		{"GroupDenied", allKinds, "AUTHORIZATION", func(s *service, _ *testutil.Dialer) func() {
			return s.deny(kadm.NewACLs().Groups(s.cfg.Group))
		}},
		{"TopicsDenied", []string{"shards", "queue", "slots", "worker", "sink", "jobs"}, "AUTHORIZATION", func(s *service, _ *testutil.Dialer) func() {
			return s.deny(kadm.NewACLs().Topics(s.cfg.Group))
		}},
		{"PasswordChanged", []string{"worker", "queue", "slots", "shards", "sink", "jobs"}, "SASL", func(s *service, network *testutil.Dialer) func() {
			s.setPassword(s.t, s.cfg.Group, "changed")
			testutil.Until(s.t, time.Minute, "the old password is refused", func() bool {
				cl, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Addresses()...), login(s.cfg.Group, s.cfg.Group))
				testutil.Must(s.t, err)
				defer cl.Close()
				return cl.Ping(minute(s.t)) != nil
			})
			network.Disconnect()
			return func() { s.setPassword(s.t, s.cfg.Group, s.cfg.Group) }
		}},
		{"OutputDeleted", writingKinds, "must exist", func(s *service, _ *testutil.Dialer) func() {
			s.deleteTopic(s.output)
			return func() { s.createTopic(s.t, s.output, 1, 1, nil) }
		}},
		{"ClaimsDeleted", allKinds, "claims", func(s *service, _ *testutil.Dialer) func() {
			s.deleteTopic(s.group + "-claims")
			return func() {
				testutil.Must(s.t, kafka.CreateClaimsTopic(minute(s.t), kafka.Config{Group: s.group, AllowSingleReplica: true}, s.opts...))
			}
		}},
		{"SlotsDeleted", []string{"shards", "slots"}, "", func(s *service, _ *testutil.Dialer) func() {
			s.deleteTopic(s.group + "-slots")
			return func() { s.createTopic(s.t, s.group+"-slots", servicePartitions, 1, nil) }
		}},
		{"MessageLimitLowered", writingKinds, "MESSAGE_TOO_LARGE", func(s *service, _ *testutil.Dialer) func() {
			s.alterTopic(s.t, s.output, "max.message.bytes", "1000")
			return func() { s.alterTopic(s.t, s.output, "max.message.bytes", "1000000") }
		}},
	}
)

func testServicesRecoverAfterRepairs(t *testing.T, c *cluster.Cluster) {
	for _, b := range breakages {
		kinds := b.kinds[:1]
		if testutil.Long(t) {
			kinds = b.kinds
		}
		for _, kind := range kinds {
			t.Run(b.name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				s := newService(t, c, kind, unique("repaired")+"-app")
				s.cfg.Timing = short
				network := &testutil.Dialer{Timeout: time.Second}
				opts := append(s.newUser(t, s.cfg.Group, kadm.OpAll), kgo.Dialer(network.DialContext))
				s.start("owner", opts)
				s.awaitProgress()
				observer, err := kafka.NewObserver(minute(t), kafka.Config{Group: s.group, Hooks: ownership.Hooks{}}, opts...)
				testutil.Must(t, err)
				defer observer.Close(t.Context())

				repair := b.apply(s, network)
				testutil.Until(t, time.Minute, "the service reports the cause", func() bool { return b.warning == "" || len(s.warnings.with(b.warning)) > 0 || t.Failed() })
				time.Sleep(time.Duration(testutil.Sized(1, 12)) * time.Second) // At full size, the session expires meanwhile.
				repair()
				repaired := time.Now()
				s.awaitProgress()
				testutil.Figure(t, "works again after %v", time.Since(repaired).Round(100*time.Millisecond))
				testutil.Until(t, time.Minute, "the observer shows a holder", func() bool {
					for _, err := range observer.List(t.Context(), "") {
						return err == nil
					}
					return kind == "jobs" // A job holds its lock only during a run.
				})
			})
		}
	}
}

// deny overrides the ACLs of the service's user on the resources with a prefix.
func (s *service) deny(acl *kadm.ACLBuilder) (allow func()) {
	acl.Deny("User:" + s.cfg.Group).DenyHosts("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed)
	s.createACL(s.t, acl)
	return func() {
		_, err := s.admin.DeleteACLs(minute(s.t), acl)
		testutil.Must(s.t, err)
	}
}

func (s *service) deleteTopic(topic string) {
	_, err := s.admin.DeleteTopic(minute(s.t), topic)
	testutil.Must(s.t, err)
}
