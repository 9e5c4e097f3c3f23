package kclient_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// sharedSeed has three clients of a broker that requires a login.
type sharedSeed struct {
	*kclient.Seed
	fake    *kfake.Cluster
	clients []*kgo.Client
	dials   atomic.Int64
}

func newSharedSeed(t *testing.T, opts ...kgo.Opt) *sharedSeed {
	s := new(sharedSeed)
	var network kfake.VirtualNetwork
	var err error
	s.fake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "app", "secret"))
	testutil.Must(t, err)
	t.Cleanup(s.fake.Close)
	dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
		s.dials.Add(1)
		return network.DialContext(ctx, kind, address)
	}
	opts = append(opts, kgo.SeedBrokers(s.fake.ListenAddrs()...), kgo.Dialer(dial), kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism()))
	s.Seed, err = kclient.NewSeed(time.Second, time.Second, kclient.ShareBrokers(opts))
	testutil.Must(t, err)
	t.Cleanup(s.Close)
	testutil.Must(t, s.Connect(t.Context()))
	for range 3 {
		cl, err := kclient.New(time.Second, s.Options())
		testutil.Must(t, err)
		t.Cleanup(cl.Close)
		s.clients = append(s.clients, cl)
	}
	return s
}

func wantMetadata(t *testing.T, from kmsg.Requestor, topic string) {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	if resp, err := req.RequestWith(t.Context(), from); err != nil || *resp.Topics[0].Topic != topic {
		t.Errorf("asking for %s: %+v, %v", topic, resp, err)
	}
}

func TestClientsShareOneSeedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSharedSeed(t)
		var all sync.WaitGroup
		for i := range 60 {
			all.Go(func() { wantMetadata(t, s.clients[i%3].SeedBrokers()[0], fmt.Sprint("topic-", i)) })
		}
		all.Wait()
		if n := s.dials.Load(); n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

func TestClientsOutliveTheirSharedSeed(t *testing.T) {
	for name, end := range map[string]func(*sharedSeed){
		"closed": (*sharedSeed).Close,
		"failed": func(s *sharedSeed) {
			s.fake.ControlKey(kmsg.Metadata.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSharedSeed(t)
				wantMetadata(t, s.clients[0].SeedBrokers()[0], "before")
				end(s)
				for _, cl := range s.clients {
					wantMetadata(t, cl, "after")
					wantMetadata(t, cl.SeedBrokers()[0], "own")
				}
			})
		})
	}
}

type connectCount struct{ atomic.Int64 }

func (c *connectCount) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { c.Add(1) }

func TestHooksSeeOnlyRealConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var connects connectCount
		s := newSharedSeed(t, kgo.WithHooks(&connects))
		wantMetadata(t, s.clients[0], "topic")
		if connects.Load() != s.dials.Load() {
			t.Errorf("the hook saw %d of %d connections", connects.Load(), s.dials.Load())
		}
	})
}
