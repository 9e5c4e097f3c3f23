package kclient_test

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

const (
	timeout     = 2 * time.Second
	slowAddress = "localhost:9002"
)

// twoBrokers is the clients of one process. Only broker 1 has delays.
type twoBrokers struct {
	t    *testing.T
	fake *kfake.Cluster
	slow *kafkatest.Slow
	opts []kgo.Opt
}

func withTwoBrokers(t *testing.T, password string, test func(*testing.T, *twoBrokers)) {
	testutil.Bubble(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		b := &twoBrokers{t: t}
		b.fake = kfake.MustCluster(kfake.Ports(9001, 9002), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"))
		t.Cleanup(b.fake.Close)
		b.slow = kafkatest.NewSlow(t, kafkatest.Delays{})
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			if address == slowAddress {
				return b.slow.Dialer(network.DialContext)(ctx, kind, address)
			}
			return network.DialContext(ctx, kind, address)
		}
		login := plain.Auth{User: "app", Pass: password}.AsMechanism()
		b.opts = kclient.ShareBrokers([]kgo.Opt{kgo.SeedBrokers("localhost:9001"), kgo.Dialer(dial), kgo.SASL(login), kgo.DisableClientMetrics()})
		test(t, b)
	})
}

func (b *twoBrokers) client(ours ...kgo.Opt) *kgo.Client {
	cl, err := kclient.New(timeout, b.opts, ours...)
	testutil.Must(b.t, err)
	b.t.Cleanup(cl.Close)
	return cl
}

// ask sends one request to a broker.
func ask(ctx context.Context, broker *kgo.Broker) (time.Duration, error) {
	began := time.Now()
	_, err := broker.Request(ctx, kmsg.NewPtrListGroupsRequest())
	return time.Since(began), err
}

func TestSilentBrokerIsAwaitedWhileTheClusterListsIt(t *testing.T) {
	for name, delays := range map[string]kafkatest.Delays{
		"dial":    {Dial: 7 * time.Second},
		"login":   {Login: 7 * time.Second},
		"request": {Request: 7 * time.Second, Key: new(kmsg.ListGroups)},
	} {
		for _, listed := range []bool{true, false} {
			withTwoBrokers(t, "secret", func(t *testing.T, b *twoBrokers) {
				cl := b.client()
				_, err := ask(t.Context(), cl.Broker(0))
				testutil.Must(t, err)
				b.slow.Set(delays)
				if !listed {
					b.unlistSlowBroker()
				}
				took, err := ask(t.Context(), cl.Broker(1))
				if listed && err != nil || !listed && (err == nil || took > timeout*5/4) {
					t.Errorf("a slow %s, listed %v: got %v after %v", name, listed, err, took)
				}
			})
		}
	}
}

func (b *twoBrokers) unlistSlowBroker() {
	b.fake.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.fake.KeepControl()
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: "localhost", Port: 9001}}
		return resp, nil, true
	})
}

func TestTimeoutGrowsAndShrinks(t *testing.T) {
	withTwoBrokers(t, "secret", func(t *testing.T, b *twoBrokers) {
		broker := b.client().Broker(1)
		for i, step := range []struct{ delay, want time.Duration }{
			{12 * time.Second, 8 * time.Second},
			{12 * time.Second, 12 * time.Second},
			{time.Minute, 16 * time.Second},
			{time.Minute, 16 * time.Second},
			{0, 0},
			{time.Minute, 8 * time.Second},
		} {
			b.slow.Set(kafkatest.Delays{Request: step.delay, Key: new(kmsg.ListGroups)})
			if took, err := ask(t.Context(), broker); took != step.want || (err == nil) != (took == step.delay) {
				t.Errorf("request %d: got %v after %v, want an end after %v", i, err, took, step.want)
			}
		}
	})
}

func TestDialOutlastsItsRequest(t *testing.T) {
	withTwoBrokers(t, "secret", func(t *testing.T, b *twoBrokers) {
		broker := b.client().Broker(1)
		b.slow.Set(kafkatest.Delays{Dial: 5 * time.Second})
		var err error
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			_, err = ask(ctx, broker)
			cancel()
		}
		testutil.Must(t, err)
	})
}

func TestRefusedLoginsBackOffOverAllClients(t *testing.T) {
	withTwoBrokers(t, "wrong", func(t *testing.T, b *twoBrokers) {
		const period = time.Minute
		ctx, cancel := context.WithTimeout(t.Context(), period)
		defer cancel()
		var all sync.WaitGroup
		b.opts = append(b.opts, kgo.SeedBrokers(slowAddress))
		for range 8 {
			seed := b.client().SeedBrokers()[0]
			all.Go(func() {
				for ctx.Err() == nil {
					_, _ = ask(ctx, seed)
					time.Sleep(100*time.Millisecond + rand.N(100*time.Millisecond))
				}
			})
		}
		all.Wait()
		if logins := b.slow.Logins.Load(); logins < 30 || logins > 150 {
			t.Errorf("%d logins in %v, want about one a second", logins, period)
		}
	})
}

func TestOnlyASessionLogsInOutOfTurn(t *testing.T) {
	withTwoBrokers(t, "secret", func(t *testing.T, b *twoBrokers) {
		const login, others = time.Second, 4
		seed := kgo.SeedBrokers(slowAddress)
		b.slow.Set(kafkatest.Delays{Login: login})
		began := time.Now()
		var all sync.WaitGroup
		for range others {
			broker := b.client(seed).SeedBrokers()[0]
			all.Go(func() { _, _ = ask(t.Context(), broker) })
		}
		time.Sleep(login / 2)
		if took, err := ask(t.Context(), b.client(append(kclient.OutageOptions(), seed)...).SeedBrokers()[0]); err != nil || took != login {
			t.Errorf("the session's client got %v after %v", err, took)
		}
		all.Wait()
		if took := time.Since(began); took != others*login {
			t.Errorf("%d logins took %v", others, took)
		}
	})
}

func TestSlowHandshakesTakeNoTurn(t *testing.T) {
	withTwoBrokers(t, "secret", func(t *testing.T, b *twoBrokers) {
		b.slow.Set(kafkatest.Delays{Request: time.Second, Key: new(kmsg.ApiVersions)})
		began := time.Now()
		var all sync.WaitGroup
		for range 4 {
			broker := b.client(kgo.SeedBrokers(slowAddress)).SeedBrokers()[0]
			all.Go(func() { _, _ = ask(t.Context(), broker) })
		}
		all.Wait()
		if took := time.Since(began); took != time.Second {
			t.Errorf("four connections took %v, want 1s", took)
		}
	})
}
