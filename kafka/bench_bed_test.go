package kafka

import (
	"context"
	"crypto/rand"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// benchBed gives a benchmark kfake, or the brokers that TENURE_TEST_KAFKA names. Its topics and groups have unique names,
// and are deleted when the benchmark ends.
type benchBed struct {
	t     testing.TB
	opts  []kgo.Opt
	admin *kadm.Client
}

func newBenchBed(t testing.TB) *benchBed {
	t.Helper()
	opts := benchBrokers(t)
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return &benchBed{t: t, opts: opts, admin: kadm.NewClient(cl)}
}

func benchBrokers(t testing.TB) []kgo.Opt {
	addresses := os.Getenv("TENURE_TEST_KAFKA")
	if addresses == "" {
		fake, err := kfake.NewCluster(kfake.NumBrokers(3))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(fake.Close)
		return []kgo.Opt{kgo.SeedBrokers(fake.ListenAddrs()...)}
	}
	seeds := kgo.SeedBrokers(strings.Fields(strings.ReplaceAll(addresses, ",", " "))...)
	login := scram.Auth{User: os.Getenv("TENURE_TEST_KAFKA_USER"), Pass: os.Getenv("TENURE_TEST_KAFKA_PASSWORD")}
	if login.User == "" {
		return []kgo.Opt{seeds}
	}
	return []kgo.Opt{seeds, kgo.SASL(login.AsSha256Mechanism())}
}

func benchName() string { return "tenure-bench-" + rand.Text()[:10] }

func (b *benchBed) newTopic(partitions int32) string {
	b.t.Helper()
	topic := benchName()
	if _, err := b.admin.CreateTopic(b.t.Context(), partitions, -1, nil, topic); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _, _ = b.admin.DeleteTopic(context.Background(), topic) })
	return topic
}

// newGroup creates the claims topic of a new group that consumes topic.
func (b *benchBed) newGroup(topic string) Config {
	b.t.Helper()
	cfg := validConfig()
	cfg.Group = benchName()
	cfg.ClaimsTopic = cfg.Group + "-claims"
	cfg.Topics = []string{topic}
	cfg.AllowSingleReplica = true // takes effect only with fewer than three brokers
	if err := CreateClaimsTopic(b.t.Context(), cfg, b.opts...); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		_, _ = b.admin.DeleteGroup(context.Background(), cfg.Group)
		_, _ = b.admin.DeleteTopic(context.Background(), cfg.ClaimsTopic)
	})
	return cfg
}

func TestBenchmarksIgnoreTheBrokersOfTheCommand(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	connected := make(chan bool, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			conn.Close()
			listener.Close()
		}
		connected <- err == nil
	}()
	t.Cleanup(func() {
		listener.Close()
		if <-connected {
			t.Error("the address in TENURE_KAFKA got a connection")
		}
	})
	t.Setenv("TENURE_KAFKA", listener.Addr().String())
	t.Setenv("TENURE_TEST_KAFKA", "")
	bed := newBenchBed(t)
	bed.newGroup(bed.newTopic(1))
}
