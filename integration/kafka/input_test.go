//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// tells checks that an error says all of that.
func tells(t testing.TB, err error, all ...string) {
	t.Helper()
	if err == nil {
		t.Fatal("accepted")
	}
	for _, s := range all {
		if !strings.Contains(err.Error(), s) {
			t.Errorf("the error lacks %q:\n%v", s, err)
		}
	}
}

// Everything that is wrong is said at once, and nothing is joined or left open.
func TestBadInput(t *testing.T) {
	b := newBed(t, 1)
	ctx := minute(t)
	old := goleak.IgnoreCurrent()
	defer goleak.VerifyNone(t, old)
	open := func(cfg kafka.Config, opts ...kgo.Opt) error {
		own, err := kafka.New(ctx, cfg, append(append([]kgo.Opt{}, b.opts...), opts...)...)
		if err == nil {
			_ = own.Close(ctx)
		}
		return err
	}
	t.Run("topics that are not there", func(t *testing.T) {
		cfg := b.cfg
		cfg.Topics, cfg.ClaimsTopic = []string{"no-such-topic", b.topic()}, "no-such-claims"
		cfg.Timing.TTL = 500 * time.Millisecond
		err := open(cfg)
		tells(t, err, "topic no-such-topic", "topic no-such-claims", "CreateClaimsTopic",
			"group.min.session.timeout.ms = 1s", "broker.session.timeout.ms = 3s")
		if !errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("no ErrInvalid: %v", err)
		}
	})
	t.Run("a claims topic made for something else", func(t *testing.T) {
		wrong, unclean, one := "delete", "true", "1"
		cfg := b.cfg
		cfg.ClaimsTopic = unique("wrong")
		b.createTopic(t, cfg.ClaimsTopic, 2, 1, map[string]*string{"cleanup.policy": &wrong, "unclean.leader.election.enable": &unclean, "min.insync.replicas": &one})
		all := []string{"partitions is 2", `cleanup.policy is "delete"`, `unclean.leader.election.enable is "true"`, "replicas is 1", "min.insync.replicas is 1"}
		tells(t, open(cfg), all...)
		report, err := kafka.Inspect(ctx, cfg, b.opts...)
		tells(t, errors.Join(report.Err(), err), all...)
		tells(t, kafka.CreateClaimsTopic(ctx, cfg, b.opts...), all...)
	})
	t.Run("more replicas than brokers", func(t *testing.T) {
		cfg := b.cfg
		cfg.Group, cfg.Replicas = unique("many"), 7
		tells(t, kafka.CreateClaimsTopic(ctx, cfg, b.opts...), "Replicas is 7", "number of brokers")
	})
	t.Run("timings and options that contradict", func(t *testing.T) {
		cfg := b.cfg
		cfg.Timing = ownership.Timing{TTL: 5 * time.Second, RenewEvery: 2 * time.Second, Drain: 20 * time.Second}
		cfg.RebalanceTimeout = 4 * time.Second
		tells(t, open(cfg, kgo.InstanceID("static"), kgo.Balancers(kgo.RangeBalancer())),
			"RenewEvery", "RebalanceTimeout is 4s", "InstanceID", "Balancers")
	})
	t.Run("a session longer than brokers allow", func(t *testing.T) {
		cfg := b.cfg
		cfg.Timing = ownership.Timing{TTL: time.Hour}
		tells(t, open(cfg), "group.max.session.timeout.ms")
	})
	t.Run("brokers that cannot be reached", func(t *testing.T) {
		l, err := net.Listen("tcp", "127.0.0.1:0") // a port that is nobody's
		testutil.Must(t, err)
		address := l.Addr().String()
		testutil.Must(t, l.Close())
		short, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		began := time.Now()
		_, err = kafka.New(short, b.cfg, kgo.SeedBrokers(address))
		tells(t, err, address)
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %v under a context of 2s", took)
		}
	})
	t.Run("records that nobody of ours wrote", func(t *testing.T) {
		f := *b
		f.cfg.Group = unique("foreign")
		f.createClaims(t)
		cl, err := kgo.NewClient(append(append([]kgo.Opt{}, f.opts...), kgo.MetadataMinAge(100*time.Millisecond))...)
		testutil.Must(t, err)
		defer cl.Close()
		testutil.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: f.claimsTopic(), Key: []byte("foreign"), Value: []byte{0xff, 0, 1}}).FirstErr())
		own, err := kafka.New(ctx, f.cfg, f.opts...)
		if err == nil {
			defer func() { _ = own.Close(ctx) }()
			_, err = own.Acquire(ctx, f.slot(0))
		}
		testutil.Figure(t, "a foreign record in the claims log: %v", err)
	})
	groups, err := b.admin.ListGroups(ctx)
	testutil.Must(t, err)
	if g, there := groups[b.cfg.Group]; there {
		t.Errorf("bad input has joined the group: %+v", g)
	}
}

// With logins and ACLs: what is denied is named, with what to permit.
func TestNoPermission(t *testing.T) {
	c := cluster.Kafka{Brokers: 1, Auth: true}.ForTest(t)
	b := newBedOn(t, c, 2)
	const user = "worker"
	done, err := b.admin.AlterUserSCRAMs(minute(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: user}})
	testutil.Must(t, errors.Join(err, done.Error()))
	as := []kgo.Opt{kgo.SeedBrokers(c.Addresses()...), login(user, user), kgo.DisableClientMetrics()}
	cfg := b.cfg
	cfg.AllowShortSession, cfg.Timing = true, short

	// Each thing that is permitted leaves the next one that is not.
	allow := func(build *kadm.ACLBuilder, ops ...kadm.ACLOperation) {
		t.Helper()
		created, err := b.admin.CreateACLs(minute(t), build.Allow("User:"+user).AllowHosts("*").Operations(ops...).ResourcePatternType(kadm.ACLPatternLiteral))
		testutil.Must(t, err)
		for _, r := range created {
			testutil.Must(t, r.Err)
		}
	}
	eventually := func(want error, says string) { // ACLs take a moment to arrive
		t.Helper()
		var last error
		for limit := time.Now().Add(20 * time.Second); time.Now().Before(limit); {
			last = useOnce(t, cfg, b.slot(0), as)
			if last != nil && errors.Is(last, want) && strings.Contains(last.Error(), says) {
				t.Logf("refused: %v", last)
				return
			}
		}
		t.Errorf("want a refusal that says %q, got %v", says, last)
	}
	_, err = kafka.New(minute(t), cfg, kgo.SeedBrokers(c.Addresses()...), login(user, "wrong"))
	tells(t, err, "check user and password")
	eventually(kerr.TopicAuthorizationFailed, "Read on topic "+b.claimsTopic())
	allow(kadm.NewACLs().Topics(b.claimsTopic(), b.topic()), kadm.OpRead)
	allow(kadm.NewACLs().Groups(cfg.Group), kadm.OpDescribe)
	testutil.Until(t, time.Minute, "an observer starts with read permissions", func() bool {
		observer, err := kafka.NewObserver(minute(t), kafka.Config{Group: cfg.Group}, as...)
		return err == nil && observer.Close(minute(t)) == nil
	})
	if report, err := kafka.Inspect(minute(t), cfg, as...); err != nil || report.Err() != nil || len(report.Unchecked) != 5 {
		t.Errorf("without DescribeConfigs: %v, %v", report, err)
	}
	// Brokers refuse a producer that may write nowhere before it names a topic.
	eventually(kerr.ClusterAuthorizationFailed, "appending to the claims log")
	allow(kadm.NewACLs().Topics(b.claimsTopic()), kadm.OpWrite)
	if err := useOnce(t, cfg, b.slot(0), as); err == nil {
		t.Error("owned without permission to use the group")
	} else {
		t.Logf("without the group: %v", err)
	}
	allow(kadm.NewACLs().Groups(cfg.Group), kadm.OpRead, kadm.OpDescribe)
	testutil.Until(t, time.Minute, "it owns without DescribeConfigs", func() bool { return useOnce(t, cfg, b.slot(0), as) == nil })
}

// useOnce acquires a slot, as an application that has just started.
func useOnce(t testing.TB, cfg kafka.Config, slot string, opts []kgo.Opt) error {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
	defer cancel()
	troubles := &troubleList{}
	cfg.Hooks = ownership.Hooks{troubles}
	own, err := kafka.New(ctx, cfg, opts...)
	if err != nil {
		return err
	}
	defer func() { _ = own.Close(context.Background()) }()
	tn, err := own.Acquire(ctx, slot)
	if err != nil {
		return errors.Join(err, troubles.last())
	}
	return tn.Release(context.Background())
}
