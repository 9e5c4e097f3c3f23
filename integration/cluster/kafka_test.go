package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestResolveKafka(t *testing.T) {
	t.Setenv(profileVariable, "")
	cfg, err := Kafka{}.resolve()
	testutil.Must(t, err)
	if want := (Kafka{Version: "4.4.0", Brokers: 3, HeapMiB: 384}); cfg != want {
		t.Errorf("the zero value means %+v, want %+v", cfg, want)
	}
	_, err = Kafka{Version: "3.9", Brokers: 2, BrokerSession: time.Microsecond, HeapMiB: 10}.Start(t.Context())
	if err == nil {
		t.Fatal("started")
	}
	for _, want := range []string{
		`Kafka.Version is "3.9": it must be a release 4.x.y`, "Kafka.Brokers is 2: it must be 1 or 3",
		"Kafka.BrokerSession is 1µs: it must be a whole number of milliseconds", "Kafka.HeapMiB is 10: it must be 256 to 8192",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q:\n%v", want, err)
		}
	}
	t.Setenv(kafkaVariables.addresses, "10.0.0.1")
	t.Setenv(kafkaVariables.user, "")
	if _, err = (Kafka{Auth: true}).Start(t.Context()); !errors.Is(err, ErrNoServer) || !strings.Contains(err.Error(), "TENURE_TEST_KAFKA_USER") {
		t.Errorf("a login is needed and none given: %v", err)
	}
}

// startKafka is start for Kafka.
func startKafka(t *testing.T, cfg Kafka) *Cluster {
	t.Helper()
	cfg.Log = t.Output()
	c, err := cfg.Start(t.Context())
	if errors.Is(err, ErrNoServer) && !underCI() {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		nothingLeft(t, c)
	})
	return c
}

// client connects to some of the brokers, or to all.
func client(t *testing.T, c *Cluster, user, password string, seeds ...string) *kadm.Client {
	t.Helper()
	if len(seeds) == 0 {
		seeds = c.Addresses()
	}
	opts := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(100 * time.Millisecond)}
	if user != "" {
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	cl, err := kgo.NewClient(opts...)
	testutil.Must(t, err)
	t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

func minute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// produce appends one record to partition 0.
func produce(t *testing.T, c *Cluster, topic, value string) error {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond), kgo.RequestTimeoutOverhead(time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(t, err)
	defer cl.Close()
	return cl.ProduceSync(minute(t), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
}

// records reads partition 0 to its end.
func records(t *testing.T, c *Cluster, topic string) (values []string) {
	t.Helper()
	ends, err := client(t, c, c.user, c.password).ListEndOffsets(minute(t), topic)
	testutil.Must(t, errors.Join(err, ends.Error()))
	end, _ := ends.Lookup(topic, 0)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(100*time.Millisecond), kgo.RequestTimeoutOverhead(time.Second),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	testutil.Must(t, err)
	defer cl.Close()
	for next := int64(0); next < end.Offset; {
		fetches := cl.PollFetches(minute(t))
		testutil.Must(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values, next = append(values, string(r.Value)), r.Offset+1 })
	}
	return values
}

// leader returns who leads partition 0, as one broker sees it; -1: nobody.
func leader(t *testing.T, address, topic string) (id int) {
	t.Helper()
	testutil.Must(t, brokers{}.with(minute(t), address, func(ctx context.Context, br *kgo.Broker) error {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		resp, err := req.RequestWith(ctx, br)
		if err == nil {
			id = int(resp.Topics[0].Partitions[0].Leader)
		}
		return err
	}))
	return id
}

func TestKafkaSurvivesFaults(t *testing.T) {
	FullOnly(t)
	began := time.Now()
	c := startKafka(t, Kafka{BrokerSession: 3 * time.Second})
	c.StartedOnly(t, "freezes and kills servers")
	t.Logf("started in %.1fs", time.Since(began).Seconds())
	if want := ", Kafka " + commonKafka.Version + ", 3 nodes on "; !strings.Contains(c.Chosen(), want) {
		t.Errorf("chosen: %s, want ...%s...", c.Chosen(), want)
	}
	admin := client(t, c, "", "")
	brokers, err := admin.ListBrokers(minute(t))
	testutil.Must(t, err)
	for i, b := range brokers {
		if int(b.NodeID) != i || b.Host != c.Node(i).Address() {
			t.Errorf("broker %d has node id %d and is at %s", i, b.NodeID, b.Host)
		}
	}
	configs, err := admin.DescribeBrokerConfigs(minute(t), 1)
	testutil.Must(t, err)
	for _, s := range configs[0].Configs {
		if s.Key == "broker.session.timeout.ms" && *s.Value != "3000" {
			t.Errorf("%s is %s", s.Key, *s.Value)
		}
	}
	_, err = admin.CreateTopic(minute(t), 1, 3, nil, "faults")
	testutil.Must(t, err)
	testutil.Must(t, produce(t, c, "faults", "before"))

	was := leader(t, c.Node(0).Address(), "faults")
	testutil.Must(t, c.Node(was).Freeze())
	testutil.Must(t, c.Node(was).Freeze()) // again: nothing happens
	other := c.Node((was + 1) % 3).Address()
	for began := time.Now(); leader(t, other, "faults") == was; {
		if time.Since(began) > time.Minute {
			t.Fatal("the frozen broker leads on")
		}
		testutil.Must(t, sleep(t.Context(), pause))
	}
	testutil.Must(t, produce(t, c, "faults", "one frozen"))
	healed(t, c)

	// No broker left, the first one frozen when it is restarted.
	testutil.Must(t, c.Node(1).Kill())
	testutil.Must(t, c.Node(1).Kill()) // again: nothing happens
	testutil.Must(t, c.Node(2).Kill())
	testutil.Must(t, c.Node(0).Freeze())
	wantStates(t, c, Frozen, Dead, Dead)
	if err := c.Node(1).Freeze(); err == nil {
		t.Error("a dead broker was frozen")
	}
	pid := c.Node(0).PID()
	testutil.Must(t, c.Node(0).Kill())
	healed(t, c)
	if c.Node(0).PID() == pid {
		t.Error("the restarted broker is the old process")
	}
	testutil.Must(t, c.Node(1).Restart(t.Context()))
	healed(t, c)
	if got := strings.Join(records(t, c, "faults"), ", "); got != "before, one frozen" {
		t.Errorf("read %q", got)
	}
	if !strings.Contains(c.Node(0).Log(2000), "kafka") {
		t.Errorf("the log of broker 0 ends with %s", c.Node(0).Log(5))
	}
}

// Logins and ACLs: denied without, allowed with.
func TestKafkaLogin(t *testing.T) {
	FullOnly(t)
	c := startKafka(t, Kafka{Brokers: 1, Auth: true})
	c.StartedOnly(t, "creates a user")
	user, password := c.Credentials()
	admin := client(t, c, user, password)
	_, err := admin.CreateTopic(minute(t), 1, 1, nil, "logins")
	testutil.Must(t, err)
	done, err := admin.AlterUserSCRAMs(minute(t), nil, []kadm.UpsertSCRAM{{User: "reader", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "reader"}})
	testutil.Must(t, errors.Join(err, done.Error()))

	ask := func(user, password string) error {
		cl := client(t, c, user, password)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		topics, err := cl.ListTopics(ctx, "logins")
		return errors.Join(err, topics.Error())
	}
	eventually := func(what string, ok func(error) bool) {
		t.Helper()
		var last error
		for began := time.Now(); time.Since(began) < time.Minute; {
			if last = ask("reader", "reader"); ok(last) {
				return
			}
			testutil.Must(t, sleep(t.Context(), pause))
		}
		t.Errorf("%s: %v", what, last)
	}
	if err := ask(user, password); err != nil {
		t.Errorf("the superuser: %v", err)
	}
	if err := ask(user, "wrong"); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a wrong password: %v", err)
	}
	if err := ask("", ""); err == nil {
		t.Error("answered without a login")
	}
	eventually("without an ACL", func(err error) bool { return errors.Is(err, kerr.TopicAuthorizationFailed) })
	acls := kadm.NewACLs().Topics("logins").Allow("User:reader").AllowHosts().Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
	created, err := admin.CreateACLs(minute(t), acls)
	testutil.Must(t, err)
	for _, r := range created {
		testutil.Must(t, r.Err)
	}
	eventually("with an ACL", func(err error) bool { return err == nil })
}

// Both tests below get the same cluster, whole again although the first one leaves it broken.
func TestKafkaSharedFirst(t *testing.T) {
	c := Kafka{Brokers: 1, BrokerSession: time.Second}.ForTest(t)
	_, err := client(t, c, "", "").CreateTopic(minute(t), 1, 1, nil, RunName("shared"))
	testutil.Must(t, err)
	if c.CanFault() {
		testutil.Must(t, c.Node(0).Kill())
	}
}

func TestKafkaSharedSecond(t *testing.T) {
	c := Kafka{Brokers: 1, BrokerSession: time.Second}.ForTest(t)
	_, err := client(t, c, "", "").DeleteTopic(minute(t), RunName("shared"))
	testutil.Must(t, err)
	wantStates(t, c, Running)
}
