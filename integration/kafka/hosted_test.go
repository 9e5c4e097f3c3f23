//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	offsetsTopic = "__consumer_offsets"
	unclean      = "unclean.leader.election.enable"
)

// TestHostedCluster runs on one broker that has logins, ACLs and the policy in testdata. Its parts share that broker.
func TestHostedCluster(t *testing.T) {
	testutil.FullOnly(t)
	c := startHosted(t)
	for _, part := range []struct {
		name string
		test func(*testing.T, *cluster.Cluster)
	}{
		{"FirstStartsLogNoWarning", testFirstStartsLogNoWarning},
		{"TopicsGetTheAcceptedSettings", testTopicsGetTheAcceptedSettings},
		{"UncleanElectionsAreFound", testUncleanElectionsAreFound},
		{"GroupsExpireWithoutTheDeleteACL", testGroupsExpireWithoutTheDeleteACL},
		{"DocumentedACLsAreEnough", testDocumentedACLsAreEnough},
		{"CheckpointsNameTheirACLs", testCheckpointsNameTheirACLs},
		{"ServicesRecoverAfterRepairs", testServicesRecoverAfterRepairs},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(t, c) })
	}
}

// compileJava returns a folder with the classes of a source file.
func compileJava(t *testing.T, source string) string {
	java := cluster.JavaClient(t, "")
	classes := t.TempDir()
	classPath := java[len(java)-1]
	compile := exec.Command(java[0], "-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-cp", jarsIn(t, classPath), "-d", classes, source)
	if output, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("compiling %s: %v\n%s", source, err, output)
	}
	return classes
}

func startHosted(t *testing.T) *cluster.Cluster {
	classes := compileJava(t, "testdata/TopicPolicy.java")
	settings := "create.topic.policy.class.name=TopicPolicy\noffsets.retention.check.interval.ms=1000\noffsets.topic.num.partitions=50"
	c, err := cluster.Kafka{Brokers: 1, Auth: true, BrokerSession: 3 * time.Second, Settings: settings, ClassPath: classes, Log: t.Output()}.Start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Close()) })
	return c
}

// jarsIn expands the wildcard of a class path, which only the launcher does.
func jarsIn(t *testing.T, wildcard string) string {
	jars, err := filepath.Glob(wildcard + ".jar")
	testutil.Must(t, err)
	return strings.Join(jars, ":")
}

func adminBed(t *testing.T, c *cluster.Cluster) *bed {
	b := &bed{cluster: c, opts: reach(c)}
	b.admin = b.connect(t)
	return b
}

// The brokers create their internal topics at the first request that needs them.
func testFirstStartsLogNoWarning(t *testing.T, c *cluster.Cluster) {
	b := adminBed(t, c)
	_, err := b.admin.DeleteTopic(minute(t), offsetsTopic)
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "the cluster has no topics", func() bool {
		topics, err := b.admin.ListTopicsWithInternal(minute(t))
		return err == nil && len(topics) == 0
	})
	rollOutEachKind(t, c)
}

func (b *bed) settingsOf(t *testing.T, topic string) map[string]string {
	configs, err := b.admin.DescribeTopicConfigs(minute(t), topic)
	testutil.Must(t, err)
	testutil.Must(t, configs[0].Err)
	settings := map[string]string{}
	for _, c := range configs[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			settings[c.Key] = c.MaybeValue()
		}
	}
	return settings
}

func testTopicsGetTheAcceptedSettings(t *testing.T, c *cluster.Cluster) {
	b := adminBed(t, c)
	all := []string{"cleanup.policy", unclean, "min.insync.replicas", "segment.bytes", "segment.ms", "delete.retention.ms"}
	for policy, refused := range map[string][]string{"large": nil, "bare": all[1:], "untimed": {"segment.ms"}, "company": {unclean}} {
		t.Run(policy, func(t *testing.T) {
			cfg := kafka.Config{Group: policy + "-queue", Owner: "owner", AllowSingleReplica: true, Hooks: ownership.Hooks{}}
			client, err := kafka.Open(minute(t), cfg, b.opts...)
			testutil.Must(t, err)
			defer client.Close(minute(t))
			testutil.Must(t, client.CreateTopic(minute(t), policy+"-output", 1))
			settings := b.settingsOf(t, cfg.Group+"-claims")
			for _, name := range all {
				if _, set := settings[name]; set == slices.Contains(refused, name) {
					t.Errorf("%s is set: %v, but the policy refuses %v", name, set, refused)
				}
			}

			cfg.Group = policy
			backend, err := kafka.Shards(cfg, b.opts...)
			testutil.Must(t, err)
			member, err := shard.Join(minute(t), backend, shard.Config{Name: "set", Size: 2}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
				<-ctx.Done()
				return nil
			})
			testutil.Must(t, err)
			testutil.Must(t, member.Close(minute(t)))
			cfg.Slots = 2
			testutil.Must(t, kafka.CreateSlotsTopic(minute(t), cfg, b.opts...))
			testutil.Must(t, kafka.CreateClaimsTopic(minute(t), cfg, b.opts...))
		})
	}
	err := kafka.CreateClaimsTopic(minute(t), kafka.Config{Group: "uncompacted", AllowSingleReplica: true}, b.opts...)
	tells(t, err, "POLICY_VIOLATION", "compaction is not offered")
}

// setUncleanDefault changes the default of all topics.
func (b *bed) setUncleanDefault(t *testing.T, value string) {
	_, err := b.admin.AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{{Name: unclean, Value: &value}})
	testutil.Must(t, err)
	b.awaitSetting(t, offsetsTopic, unclean, value)
}

func (b *bed) alterTopic(t *testing.T, topic, name, value string) {
	altered, err := b.admin.AlterTopicConfigs(context.Background(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	testutil.Must(t, err)
	testutil.Must(t, altered[0].Err)
	b.awaitSetting(t, topic, name, value)
}

func (b *bed) awaitSetting(t *testing.T, topic, name, value string) {
	testutil.Until(t, time.Minute, name+" has changed", func() bool {
		configs, err := b.admin.DescribeTopicConfigs(context.Background(), topic)
		return err == nil && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == name && c.MaybeValue() == value })
	})
}

func testUncleanElectionsAreFound(t *testing.T, c *cluster.Cluster) {
	b := adminBed(t, c)
	b.setUncleanDefault(t, "true")
	defer b.setUncleanDefault(t, "false")
	cfg := kafka.Config{Group: unique("unclean"), Owner: "owner", AllowSingleReplica: true}
	startupWarnings := func(opts []kgo.Opt) error {
		var troubles troubleList
		cfg.Hooks = ownership.Hooks{&troubles}
		client, err := kafka.Open(minute(t), cfg, opts...)
		testutil.Must(t, err)
		testutil.Must(t, client.Close(minute(t)))
		return errors.Join(troubles.all()...)
	}
	tells(t, startupWarnings(b.opts), "topic "+offsetsTopic+": "+unclean, "kafka-configs.sh")
	report, err := kafka.Inspect(minute(t), cfg, b.opts...)
	testutil.Must(t, errors.Join(err, report.Err()))
	if len(report.Findings) != 1 || len(report.Unchecked) > 0 {
		t.Errorf("Inspect: %v", report)
	}

	refusing := kafka.Config{Group: "company-unclean", AllowSingleReplica: true}
	tells(t, kafka.CreateClaimsTopic(minute(t), refusing, b.opts...), unclean+` is "true"`, "leave elections to the operators")

	b.alterTopic(t, offsetsTopic, unclean, "false")
	testutil.Must(t, startupWarnings(b.opts))
	user := b.newUser(t, cfg.Group, kadm.OpAll)
	testutil.Must(t, startupWarnings(user))
	report, err = kafka.Inspect(minute(t), cfg, user...)
	if err != nil || !strings.Contains(report.String(), "DescribeConfigs on the topics "+offsetsTopic) {
		t.Errorf("Inspect without the ACL: %v, %v", report, err)
	}
}

// newUser creates a user who may use all topics and transactional ids that start with its name, and may do the given
// operation on such groups. It returns the options of that user.
func (b *bed) newUser(t *testing.T, name string, onGroups kadm.ACLOperation) []kgo.Opt {
	b.setPassword(t, name, name)
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics(name).TransactionalIDs(name).Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Groups(name).Operations(onGroups).ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Clusters().Operations(kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral),
	} {
		b.createACL(t, acl.Allow("User:"+name).AllowHosts("*"))
	}
	return []kgo.Opt{kgo.SeedBrokers(b.cluster.Addresses()...), kgo.DisableClientMetrics(), login(name, name)}
}

func (b *bed) setPassword(t *testing.T, user, password string) {
	done, err := b.admin.AlterUserSCRAMs(minute(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	testutil.Must(t, errors.Join(err, done.Error()))
}

func (b *bed) createACL(t *testing.T, acl *kadm.ACLBuilder) {
	_, err := b.admin.CreateACLs(minute(t), acl)
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "the broker has the ACL", func() bool {
		found, err := b.admin.DescribeACLs(minute(t), acl)
		return err == nil && len(found[0].Described) > 0
	})
}

func testGroupsExpireWithoutTheDeleteACL(t *testing.T, c *cluster.Cluster) {
	for _, kind := range []string{"queue", "slots", "worker"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newService(t, c, kind, unique("undeleted"))
			stop := s.start("owner", s.newUser(t, s.cfg.Group, kadm.OpRead))
			s.awaitProgress()
			for group, offset := range s.claimsOffsets() {
				if offset == 0 {
					t.Errorf("group %s lags by the whole claims topic", group)
				}
			}
			stop()
			warnings := slices.DeleteFunc(s.warnings.with(""), isSlowness)
			if kind == "queue" && (len(warnings) != 1 || !strings.Contains(warnings[0], "grant the ACL Delete")) || kind != "queue" && len(warnings) > 0 {
				t.Errorf("warnings: %q", warnings)
			}
			testutil.Until(t, 20*time.Second, "no group has an offset on the claims topic", func() bool { return len(s.claimsOffsets()) == 0 })
			testutil.Until(t, 20*time.Second, "the groups are gone", func() bool { return kind == "worker" || len(s.groups()) == 0 })
		})
	}
}
