package kafka

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

func TestClaimsTopicOfAnotherKind(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := fakeBrokers(t, 3)
		ctx := testContext(t)
		unclean, isr := "true", "1"
		if _, err := admin(t, opts).CreateTopic(ctx, 2, 1, map[string]*string{uncleanEnabled: &unclean, minInSync: &isr}, "payments-claims"); err != nil {
			t.Fatal(err)
		}
		for name, err := range map[string]error{
			"Create": CreateClaimsTopic(ctx, validConfig(), opts...),
			"Check":  check(ctx, validConfig(), opts...),
		} {
			t.Log(name)
			kafkatest.WantFaults(t, err, "topic payments-claims: partitions is 2: it must be 1", `cleanup.policy is "delete": it must be "compact"`,
				`unclean.leader.election.enable is "true"`, "replicas is 1: it must be at least 3", "min.insync.replicas is 1: it must be at least 2")
		}
	})
}

func TestTopicFaults(t *testing.T) {
	good := func() topicDescription {
		return topicDescription{id: "01", partitions: 1, replicas: 3, settings: map[string]string{kclient.CleanupPolicy: "compact", minInSync: "2", uncleanEnabled: "false"}}
	}
	for _, c := range []struct {
		what   string
		change func(*topicDescription, *Config)
		want   []string
	}{
		{"as created", func(*topicDescription, *Config) {}, nil},
		{"unclean election is not told", func(f *topicDescription, _ *Config) { delete(f.settings, uncleanEnabled) }, nil},
		{"both policies", func(f *topicDescription, _ *Config) { f.settings[kclient.CleanupPolicy] = "compact,delete" }, []string{`cleanup.policy is "compact,delete"`}},
		{"nothing is told", func(f *topicDescription, _ *Config) { f.settings = nil }, nil},
		{"no id", func(f *topicDescription, _ *Config) { f.id = noTopicID }, []string{"id is none"}},
		{"all in sync", func(f *topicDescription, _ *Config) { f.settings[minInSync] = "3" }, []string{"min.insync.replicas is 3: it must be less than the number of replicas, 3"}},
		{"no number", func(f *topicDescription, _ *Config) { f.settings[minInSync] = "x" }, []string{`min.insync.replicas is "x"`}},
		{"single, allowed", func(f *topicDescription, c *Config) {
			f.replicas, f.settings[minInSync], c.AllowSingleReplica = 1, "1", true
		}, nil},
		{"single", func(f *topicDescription, _ *Config) { f.replicas, f.settings[minInSync] = 1, "1" }, []string{"replicas is 1", "min.insync.replicas is 1"}},
	} {
		facts, cfg := good(), validConfig().withDefaults()
		c.change(&facts, &cfg)
		var r Report
		r.checkClaimsTopic(cfg, facts)
		if len(r.Unchecked) != 3-len(facts.settings) {
			t.Errorf("%s: unchecked %q", c.what, r.Unchecked)
		}
		err := r.Err()
		if len(c.want) == 0 {
			if err != nil {
				t.Errorf("%s: %v", c.what, err)
			}
			continue
		}
		t.Log(c.what)
		kafkatest.WantFaults(t, err, c.want...)
	}
}

func TestBrokerFaults(t *testing.T) {
	cfg := validConfig()
	cfg.Timing.TTL = 10 * time.Second
	cfg = cfg.withDefaults()
	settings := func(least, most, own int) map[string]string {
		return map[string]string{"group.min.session.timeout.ms": strconv.Itoa(least), "group.max.session.timeout.ms": strconv.Itoa(most), "broker.session.timeout.ms": strconv.Itoa(own)}
	}
	kafkatest.WantFaults(t, brokerReport(cfg, settings(11_000, 60_000, 9_000)).Err(),
		"must be at least group.min.session.timeout.ms = 11s on broker 2", "must be at least 4/3 of broker.session.timeout.ms = 9s, plus Margin = 250ms: 12.25s on broker 2")
	kafkatest.WantFaults(t, brokerReport(cfg, settings(1, 9_000, 1)).Err(), "must be at most group.max.session.timeout.ms = 9s")
	if err := brokerReport(cfg, settings(10_000, 10_000, 7_312)).Err(); err != nil {
		t.Error(err)
	}
	if err := brokerReport(cfg, nil).Err(); err != nil {
		t.Error(err)
	}
	cfg.AllowShortSession = true
	if err := brokerReport(cfg, settings(1, 60_000, 9_000)).Err(); err != nil {
		t.Error(err)
	}
}

func TestCheckNamesFaultsOfEveryKind(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := fakeBrokers(t, 3)
		cfg := validConfig()
		cfg.Timing.TTL = 3 * time.Second // kfake allows 6 s and more
		cfg.Topics = append(cfg.Topics, "a b")
		kafkatest.WantFaults(t, check(testContext(t), cfg, append(opts, kgo.InstanceID("i"))...), `Topics[1] is "a b"`, "option kgo.InstanceID is set")
		cfg.Topics = []string{"payments", "paymnets"}
		kafkatest.WantFaults(t, check(testContext(t), cfg, opts...), "topic payments-claims is missing", "topic paymnets is missing: it must exist", "on broker 0", "on broker 1", "on broker 2")
	})
}

func TestUnreachableBrokers(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		refuse := func(_ context.Context, network, _ string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		opts := []kgo.Opt{kgo.SeedBrokers("localhost:9001"), kgo.Dialer(refuse)}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		for _, err := range []error{check(ctx, validConfig(), opts...), CreateClaimsTopic(ctx, validConfig(), opts...)} {
			if err == nil || errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "check that Kafka is up") {
				t.Errorf("%v", err)
			}
		}
	})
}

// A process starts while one of the brokers refuses connections, or is silent; and while
// that one still counts as the leader of the claims log.
func TestStartWhileABrokerIsDown(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			lead := func(broker int32) {
				if err := w.Cluster.MoveTopicPartition(w.cfg.withDefaults().ClaimsTopic, 0, broker); err != nil {
					t.Error(err)
				}
			}
			lead(1)
			time.AfterFunc(5*time.Second, func() { lead(0) })
			var frozen kafkatest.Link
			frozen.Deafen()
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				switch {
				case !strings.HasSuffix(address, ":9002"): // broker 1
					return w.Net.DialContext(ctx, network, address)
				case silent:
					return frozen.Dialer(w.Net.DialContext)(ctx, network, address)
				}
				return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
			}
			began := time.Now()
			own, err := New(w.Ctx(), w.cfg, w.Opts(dial)...)
			if err != nil {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
			t.Logf("silent %v: New took %v", silent, time.Since(began))
			if err := own.Close(w.Ctx()); err != nil && !silent { // it may not be able to say that it leaves
				t.Error(err)
			}
		})
	}
}

func TestLeaveOutlastsTwoRefusedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var dials atomic.Int32
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			if dials.Add(1) <= 2 {
				return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
			}
			return w.Net.DialContext(ctx, network, address)
		}
		cl, err := kgo.NewClient(kgo.SeedBrokers(w.Cluster.ListenAddrs()[0]), kgo.Dialer(dial), kgo.DisableClientMetrics())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := membership.Leave(w.Ctx(), cl, "g", "member"); err != nil {
			t.Error(err)
		}
	})
}

func brokerReport(cfg Config, settings map[string]string) (r Report) {
	r.checkBroker(cfg, "2", settings)
	return r
}

func TestZooKeeperSessionIsAWarning(t *testing.T) {
	cfg := validConfig().withDefaults()
	settings := map[string]string{"zookeeper.session.timeout.ms": "18000", "broker.session.timeout.ms": "9000"}
	if r := brokerReport(cfg, settings); r.Err() != nil || !strings.HasPrefix(r.String(), "warning: Timing.TTL is 15s: it must be at least 4/3 of zookeeper.session.timeout.ms = 18s") {
		t.Errorf("ZooKeeper mode: %v", r)
	}
	settings["process.roles"] = "broker"
	if r := brokerReport(cfg, settings); len(r.Findings) > 0 {
		t.Errorf("KRaft mode: %v", r)
	}
}

func TestStartWithoutDescribeConfigs(t *testing.T) {
	for _, c := range []struct {
		resource kmsg.ConfigResourceType
		code     int16
		want     string
	}{
		{kmsg.ConfigResourceTypeBroker, kerr.ClusterAuthorizationFailed.Code, "the brokers' session timeouts"},
		{kmsg.ConfigResourceTypeBroker, kerr.InvalidRequest.Code, "the brokers' session timeouts"},
		{kmsg.ConfigResourceTypeBroker, 0, "the brokers' session timeouts"},
		{kmsg.ConfigResourceTypeTopic, kerr.TopicAuthorizationFailed.Code, minInSync},
		{kmsg.ConfigResourceTypeTopic, 0, minInSync},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.Cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
				w.Cluster.KeepControl()
				asked, resp := req.(*kmsg.DescribeConfigsRequest).Resources[0], req.ResponseKind().(*kmsg.DescribeConfigsResponse)
				resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: c.code}}
				return resp, nil, asked.ResourceType == c.resource
			})
			a := w.start("a")
			a.acquire("work/0")
			want := "not checked: " + c.want
			if r, err := Inspect(w.Ctx(), w.cfg, a.opts...); err != nil || !strings.Contains(r.String(), want) || a.Heard(want) != 1 {
				t.Errorf("%+v: report %q, error %v, %d hook calls", c, r, err, a.Heard(want))
			}
		})
	}
}

// slowConn delays each request.
type slowConn struct{ net.Conn }

func (c slowConn) Write(p []byte) (int, error) {
	time.Sleep(300 * time.Millisecond)
	return c.Conn.Write(p)
}

// A short TTL also shortens RequestTimeout.
func TestSlowBrokerStillShowsThatTheTTLIsTooShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Cluster.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			asked := req.(*kmsg.DescribeConfigsRequest).Resources[0]
			if asked.ResourceType != kmsg.ConfigResourceTypeBroker {
				return nil, nil, false
			}
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceType: asked.ResourceType,
				ResourceName: asked.ResourceName,
				Configs:      []kmsg.DescribeConfigsResponseResourceConfig{{Name: "group.min.session.timeout.ms", Value: kmsg.StringPtr("6000")}},
			}}
			return resp, nil, true
		})
		slowDial := func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.Dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return slowConn{conn}, nil
		}
		cfg := w.cfg
		cfg.Timing = ownership.Timing{TTL: 500 * time.Millisecond}
		kafkatest.WantFaults(t, check(w.Ctx(), cfg, w.Opts(slowDial)...), "6s on broker 0", "6s on broker 1", "6s on broker 2")
	})
}

// check returns the findings that would stop New, or the error of a failed request.
func check(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	r, err := inspect(ctx, cfg.withDefaults(), opts, onlyErrors)
	return errors.Join(r.Err(), err)
}
