package kclient_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// refusingBroker returns the options of a user whose logins fail while refusals is positive. Each failure decrements it.
func refusingBroker(t *testing.T, refusals *atomic.Int64) []kgo.Opt {
	var network kfake.VirtualNetwork
	fake, err := kfake.NewCluster(kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"))
	testutil.Must(t, err)
	t.Cleanup(fake.Close)
	fake.ControlKey(kmsg.SASLAuthenticate.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		if refusals.Add(-1) < 0 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		return resp, nil, true
	})
	login := plain.Auth{User: "app", Pass: "secret"}.AsMechanism()
	return kclient.ShareBrokers([]kgo.Opt{kgo.SeedBrokers(fake.ListenAddrs()...), kgo.Dialer(network.DialContext), kgo.SASL(login)})
}

func outageClient(t *testing.T, opts []kgo.Opt) *kgo.Client {
	resilient := kclient.OutageOptions()
	cl, err := kclient.New(5*time.Second, opts, resilient...)
	testutil.Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func TestRefusedLoginIsRetried(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var refusals atomic.Int64
		refusals.Store(2)
		opts := refusingBroker(t, &refusals)
		_, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), outageClient(t, opts))
		testutil.Must(t, err)
		if kclient.IsRefused(context.DeadlineExceeded, opts) {
			t.Error("a refusal is remembered after a successful login")
		}
	})
}

type lastTrouble struct{ err error }

func (l *lastTrouble) OnTrouble(e ownership.TroubleEvent) { l.err = e.Err }

func TestTimeoutNamesTheRefusedLogin(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var refusals atomic.Int64
		refusals.Store(1 << 30)
		opts := refusingBroker(t, &refusals)
		cl := outageClient(t, opts)
		var request sync.WaitGroup
		t.Cleanup(request.Wait)
		request.Go(func() { _, _ = kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl) })
		testutil.Until(t, time.Minute, "a login has failed", func() bool { return kclient.IsRefused(context.DeadlineExceeded, opts) })

		seen := new(lastTrouble)
		ownership.Each(kclient.ExplainTo(ownership.Hooks{seen}, opts), func(h ownership.HookTrouble) {
			h.OnTrouble(ownership.TroubleEvent{Err: context.DeadlineExceeded})
		})
		if !strings.HasSuffix(seen.err.Error(), kclient.RemedyLogin) || !errors.Is(seen.err, context.DeadlineExceeded) {
			t.Errorf("the hook got %v", seen.err)
		}
		if errors.Is(seen.err, kerr.SaslAuthenticationFailed) {
			t.Error("a request without an answer looks answered")
		}
		if again := kclient.Explain(seen.err, opts); again != seen.err {
			t.Errorf("the cause is repeated: %v", again)
		}
	})
}

func refuseDial(context.Context, string, string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
}

func TestClientsDoNotRepeatEachOthersWarnings(t *testing.T) {
	log := &testutil.Warnings{}
	logger := kgo.BasicLogger(log, kgo.LogLevelWarn, nil)
	opts := kclient.ShareBrokers([]kgo.Opt{kgo.SeedBrokers("broker1:9092"), kgo.Dialer(refuseDial), kgo.WithLogger(logger)})
	for range 3 {
		cl, err := kclient.New(time.Second, opts, kclient.LogWarningsOnly(opts))
		testutil.Must(t, err)
		_ = cl.Ping(t.Context())
		cl.Close()
	}
	if n := strings.Count(log.String(), "connection refused"); n != 1 {
		t.Errorf("the log has %s", log)
	}
}

func TestTimeoutNamesAnUnreachableBroker(t *testing.T) {
	opts := kclient.ShareBrokers([]kgo.Opt{kgo.SeedBrokers("broker1:9092"), kgo.Dialer(refuseDial)})
	cl, err := kclient.New(time.Second, opts)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	_ = cl.Ping(t.Context())
	if err := kclient.Explain(context.DeadlineExceeded, opts); !strings.Contains(err.Error(), "broker1:9092") || kclient.IsRefused(err, opts) {
		t.Errorf("a timeout became %v", err)
	}
	if err := kclient.Explain(context.Canceled, opts); err != context.Canceled {
		t.Errorf("another error became %v", err)
	}
}
