//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(childVariable); spec != "" {
		serveAsChild(spec)
		return
	}
	if spec := os.Getenv(handlerVariable); spec != "" {
		runHandlerProcess(spec)
		return
	}
	// Tests that run in parallel wait most of the time: for sessions to end, and for
	// requests to time out.
	cluster.DefaultParallel(6)
	os.Exit(cluster.Run(m))
}

// three is the cluster of nearly all tests. Its brokers notice soon that one of them
// is silent, so that sessions can be short.
var three = cluster.Kafka{BrokerSession: 3 * time.Second}

// short is the shortest timing that a frozen broker of three does not end.
var short = ownership.Timing{TTL: 5 * time.Second, Drain: 2 * time.Second}

// boot is the one clock of all processes of a test.
func boot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

// bed is a group with its claims topic and a topic to own, on a cluster.
type bed struct {
	cluster *cluster.Cluster
	admin   *kadm.Client
	cfg     kafka.Config
	opts    []kgo.Opt
}

var names atomic.Int64

// unique returns a name that no test before had, nor a run before on brokers from the
// environment.
func unique(prefix string) string {
	return fmt.Sprint(cluster.RunName(prefix), "-", names.Add(1))
}

// newBed makes a group and a topic of so many partitions, for the test alone.
func newBed(t testing.TB, partitions int) *bed {
	t.Helper()
	return newBedOn(t, three.ForTest(t), partitions)
}

func newBedOn(t testing.TB, c *cluster.Cluster, partitions int) *bed {
	t.Helper()
	b := &bed{cluster: c, opts: reach(c)}
	b.admin = b.connect(t)
	topic := unique("work")
	b.createTopic(t, topic, partitions, 1, nil)
	b.cfg = kafka.Config{Group: unique("group"), Topics: []string{topic}, Owner: "owner", Timing: short}
	if replicas := len(c.Addresses()); replicas < 3 {
		b.cfg.Replicas, b.cfg.AllowSingleReplica = replicas, true
	}
	b.createClaims(t)
	return b
}

// createClaims creates the group's claims topic, and waits until all brokers know it:
// they learn of one after the other, and one that has not may be the one that is asked.
func (b *bed) createClaims(t testing.TB) {
	t.Helper()
	var err error
	for range 100 {
		if err = kafka.CreateClaimsTopic(minute(t), b.cfg, b.opts...); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	testutil.Must(t, err)
	b.known(t, b.claimsTopic())
}

// known waits until every broker knows a topic, and all its leaders.
func (b *bed) known(t testing.TB, topic string) {
	t.Helper()
	cl, err := kgo.NewClient(b.opts...)
	testutil.Must(t, err)
	defer cl.Close()
	testutil.Until(t, time.Minute, "all brokers know "+topic, func() bool {
		if cl.ForceMetadataRefresh(); cl.Ping(minute(t)) != nil {
			return false
		}
		brokers := cl.DiscoveredBrokers()
		for _, broker := range brokers {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
			resp, err := req.RequestWith(minute(t), broker)
			if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
				return false
			}
			for _, p := range resp.Topics[0].Partitions {
				if p.ErrorCode != 0 || p.Leader < 0 {
					return false
				}
			}
		}
		return len(brokers) == len(b.cluster.Addresses())
	})
}

// brokerAddresses returns the address of each broker, with its port.
func (b *bed) brokerAddresses(t testing.TB) (addresses []string) {
	t.Helper()
	brokers, err := b.admin.ListBrokers(minute(t))
	testutil.Must(t, err)
	for _, broker := range brokers {
		addresses = append(addresses, net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port)))
	}
	return addresses
}

// claimsTopic is the group's, by its default name.
func (b *bed) claimsTopic() string { return b.cfg.Group + "-claims" }

func (b *bed) topic() string { return b.cfg.Topics[0] }

func (b *bed) slot(i int) string { return fmt.Sprintf("%s/%d", b.topic(), i) }

// reach says how to reach the brokers, as their administrator.
func reach(c *cluster.Cluster) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Addresses()...), kgo.DisableClientMetrics()}
	if user, password := c.Credentials(); user != "" {
		opts = append(opts, login(user, password))
	}
	return opts
}

func login(user, password string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())
}

// connect makes an administrator's client that ends with the test.
func (b *bed) connect(t testing.TB, opts ...kgo.Opt) *kadm.Client {
	t.Helper()
	return kadm.NewClient(b.client(t, opts...))
}

func (b *bed) client(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, b.opts...), opts...)...)
	testutil.Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func (b *bed) createTopic(t testing.TB, topic string, partitions, replicas int, settings map[string]*string) {
	t.Helper()
	_, err := b.admin.CreateTopic(minute(t), int32(partitions), int16(replicas), settings, topic)
	testutil.Must(t, err)
	b.known(t, topic)
}

// process is one owner in this process.
type process struct {
	*kafka.Ownership
	*judge
}

// process starts an owner that is closed with the test.
func (b *bed) process(t testing.TB, name string, j *judge, change func(*kafka.Config), opts ...kgo.Opt) *process {
	t.Helper()
	p := &process{judge: j}
	cfg := b.cfg
	cfg.Owner, cfg.Hooks = name, ownership.Hooks{j}
	if change != nil {
		change(&cfg)
	}
	var err error
	if p.Ownership, err = kafka.New(minute(t), cfg, append(append([]kgo.Opt{}, b.opts...), opts...)...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = p.Close(ctx)
	})
	return p
}

// serve takes every tenure that the process is given, and gives it back when it ends.
// It returns at once; the process's Close ends it.
func (p *process) serve() {
	go func() {
		for tn, err := range p.Tenures(context.Background()) {
			if err != nil {
				return
			}
			go func() {
				<-tn.Done()
				_ = tn.Release(context.Background())
			}()
		}
	}()
}

func minute(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
