package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A connectFault makes new connections fail. One of its fields is set.
type connectFault struct {
	dial   func() (net.Conn, error)
	issuer func(ctx, test context.Context) error // The source of the credentials.
	login  *kerr.Error                           // The broker's answer.
}

var errIssuer = errors.New("the issuer answers 503")

func refusedDial() error {
	return &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// closedAtOnce is what a broker does above its connection limit.
func closedAtOnce() (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		_, _ = server.Read(make([]byte, 4096))
		_ = server.Close()
	}()
	return client, nil
}

var connectFaults = map[string]connectFault{
	"refused":            {dial: func() (net.Conn, error) { return nil, refusedDial() }},
	"proxy error":        {dial: func() (net.Conn, error) { return nil, errors.New("no upstream") }},
	"connection limit":   {dial: closedAtOnce},
	"issuer fails":       {issuer: func(_, _ context.Context) error { return errIssuer }},
	"issuer unreachable": {issuer: func(_, _ context.Context) error { return refusedDial() }},
	"issuer cancels":     {issuer: func(_, _ context.Context) error { return context.Canceled }},
	"issuer hangs":       {issuer: func(ctx, _ context.Context) error { return retry.Sleep(ctx, time.Hour) }},
	"issuer ignores ctx": {issuer: func(_, test context.Context) error { return retry.Sleep(test, time.Hour) }},
	"login refused":      {login: kerr.SaslAuthenticationFailed},
	"login out of step":  {login: kerr.IllegalSaslState},
}

// loginWorld has one broker, which asks for a new login every five seconds.
type loginWorld struct {
	*world
	fault    connectFault
	password string
	link     kafkatest.Link
	joins    atomic.Int64

	mu      sync.Mutex
	failing func() bool
	changes []string // The transitions to other states than Held.
}

func newLoginWorld(t *testing.T, fault connectFault) *loginWorld {
	w := &loginWorld{world: &world{World: &kafkatest.World{T: t}}, fault: fault, password: "secret"}
	w.cfg = Config{Group: "g", Topics: []string{"work"}, Owner: "o", AllowSingleReplica: true, Hooks: ownership.Hooks{w}}
	var err error
	w.Cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9001), kfake.ListenFn(w.Net.Listen), kfake.SeedTopics(1, "work", "out"),
		kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "secret"), kfake.BrokerConfigs(map[string]string{"connections.max.reauth.ms": "5000"}))
	testutil.Must(t, err)
	t.Cleanup(w.Cluster.Close)
	w.Cluster.Control(w.control)
	testutil.Must(t, CreateClaimsTopic(w.Ctx(), w.cfg, w.options()...))
	return w
}

func (w *loginWorld) control(req kmsg.Request) (kmsg.Response, error, bool) {
	w.Cluster.KeepControl()
	switch resp := req.ResponseKind().(type) {
	case *kmsg.JoinGroupResponse:
		w.joins.Add(1)
	case *kmsg.SASLAuthenticateResponse:
		if w.fault.login != nil && w.fails() {
			resp.ErrorCode = w.fault.login.Code
			return resp, nil, true
		}
	}
	return nil, nil, false
}

func (w *loginWorld) options() []kgo.Opt {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if w.fault.dial != nil && w.fails() {
			return w.fault.dial()
		}
		return w.Net.DialContext(ctx, network, address)
	}
	auth := plain.Auth{User: "app", Pass: w.password}
	login := plain.Plain(func(ctx context.Context) (plain.Auth, error) {
		if w.fault.issuer != nil && w.fails() {
			return auth, w.fault.issuer(ctx, w.T.Context())
		}
		return auth, nil
	})
	return append(w.Opts(w.link.Dialer(dial)), kgo.SASL(login))
}

func (w *loginWorld) fails() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failing != nil && w.failing()
}

func (w *loginWorld) failWhile(failing func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failing = failing
}

// failFor begins the fault after some successful attempts.
func (w *loginWorld) failFor(length time.Duration, after int) {
	end := sync.OnceValue(func() time.Time { return time.Now().Add(length) })
	w.failWhile(func() bool {
		after--
		return after < 0 && time.Now().Before(end())
	})
}

func (w *loginWorld) OnTransition(e ownership.Transition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.To != ownership.Held {
		w.changes = append(w.changes, fmt.Sprint(e.To, ": ", e.Cause))
	}
}

func (w *loginWorld) wantNoChange() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.changes) > 0 {
		w.T.Errorf("tenures went through %q", w.changes)
	}
}

func (w *loginWorld) closeAtEnd(closer func(context.Context) error) {
	w.T.Cleanup(func() { _ = closer(context.Background()) })
}

// features start one use of Kafka each, and return a function that proves that it works.
var features = map[string]func(*loginWorld) (use func(), _ error){
	"slot":     func(w *loginWorld) (func(), error) { return w.startLock(w.cfg.Topics) },
	"queue":    func(w *loginWorld) (func(), error) { return w.startLock(nil) },
	"worker":   (*loginWorld).startWorker,
	"shards":   (*loginWorld).startShards,
	"observer": (*loginWorld).startObserver,
}

func (w *loginWorld) startLock(topics []string) (func(), error) {
	cfg := w.cfg
	cfg.Topics = topics
	client, err := Open(w.Ctx(), cfg, w.options()...)
	if err != nil {
		return nil, err
	}
	w.closeAtEnd(client.Close)
	tenure, err := client.Acquire(w.Ctx(), "work/0")
	if err != nil {
		return nil, err
	}
	w.closeAtEnd(tenure.Release)
	writer, err := client.TakeOver(w.Ctx(), tenure)
	return func() { w.wantWrite(writer, fence.Accepted) }, err
}

func (w *loginWorld) startWorker() (func(), error) {
	var calls, commits atomic.Int64
	work := func(ctx context.Context, p *Partition) error {
		if calls.Add(1) > 1 {
			w.T.Error("Work was called again")
		}
		for {
			batch, err := p.Next(ctx)
			if err == nil {
				_, err = p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "out"})
			}
			if err != nil {
				return err
			}
			commits.Add(1)
		}
	}
	worker, err := NewWorker(w.Ctx(), WorkerConfig{Config: w.cfg, Transactions: &FenceConfig{}, Work: work}, w.options()...)
	w.closeAtEnd(worker.Close)
	return func() {
		before := commits.Load()
		w.produceInput()
		w.Until("the record is committed", func() bool { return commits.Load() > before })
	}, err
}

func (w *loginWorld) produceInput() {
	cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism()))...)
	testutil.Must(w.T, err)
	defer cl.Close()
	w.Until("the input is written", func() bool { return cl.ProduceSync(w.Ctx(), &kgo.Record{Topic: "work"}).FirstErr() == nil })
}

func (w *loginWorld) startShards() (func(), error) {
	cfg := w.cfg
	cfg.Topics = nil
	backend, err := Shards(cfg, w.options()...)
	testutil.Must(w.T, err)
	var calls atomic.Int64
	member, err := shard.Join(w.Ctx(), backend, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
		calls.Add(1)
		<-ctx.Done()
		return nil
	})
	if err != nil {
		return nil, err
	}
	w.closeAtEnd(member.Close)
	return func() { w.Until("the shard has started once", func() bool { return calls.Load() == 1 }) }, nil
}

func (w *loginWorld) startObserver() (func(), error) {
	observer, err := NewObserver(w.Ctx(), w.cfg, w.options()...)
	if err != nil {
		return nil, err
	}
	w.closeAtEnd(observer.Close)
	log := observer.view.Load().log
	return func() {
		w.Until("the observer answers", func() bool {
			_, err := observer.Holder(w.Ctx(), "work/0")
			return err == nil
		})
		_, invalid := log.Failure()
		testutil.Must(w.T, invalid)
	}, nil
}

// forEachFeature runs a test of each feature in a new world.
func forEachFeature(t *testing.T, name string, fault connectFault, test func(w *loginWorld, start func() (func(), error))) {
	for feature, start := range features {
		t.Run(name+"/"+feature, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLoginWorld(t, fault)
				test(w, func() (func(), error) { return start(w) })
			})
		})
	}
}

func TestFailedConnectionsEndNoTenure(t *testing.T) {
	for name, fault := range connectFaults {
		if testing.Short() && name != "proxy error" {
			continue
		}
		forEachFeature(t, name, fault, func(w *loginWorld, start func() (func(), error)) {
			use, err := start()
			testutil.Must(w.T, err)
			use()
			joins := w.joins.Load()
			for _, reset := range []bool{true, false} { // Without a reset, the fault meets a re-authentication.
				w.failFor(6*time.Second, 0)
				if reset {
					w.link.Cut()
					w.link.Heal()
				}
				time.Sleep(5 * time.Second)
				use()
				time.Sleep(15 * time.Second)
			}
			use()
			w.wantNoChange()
			if w.joins.Load() > joins && fault.login != kerr.IllegalSaslState { // kgo rejoins after that error.
				w.T.Error("the group has rebalanced")
			}
		})
	}
}

func TestStartOutlastsFailedConnections(t *testing.T) {
	for name, fault := range connectFaults {
		if testing.Short() && name != "proxy error" {
			continue
		}
		for after := range 12 {
			if after > 0 && (!testutil.Long(t) || !slices.Contains([]string{"proxy error", "connection limit", "issuer fails", "login refused"}, name)) {
				break
			}
			length := 6 * time.Second
			if fault.login != nil && after == 0 { // A longer refusal of every login is a wrong password.
				length = 2 * time.Second
			}
			forEachFeature(t, fmt.Sprint(name, " after ", after), fault, func(w *loginWorld, start func() (func(), error)) {
				w.failFor(length, after)
				use, err := start()
				testutil.Must(w.T, err)
				use()
			})
		}
	}
}

func TestSlowIssuerIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLoginWorld(t, connectFault{issuer: func(ctx, _ context.Context) error { return retry.Sleep(ctx, 3*time.Second) }})
		w.failFor(time.Hour, 0)
		testutil.Must(t, check(w.Ctx(), w.cfg, w.options()...))
	})
}

func TestStartGivesUp(t *testing.T) {
	for name, c := range map[string]struct {
		fault    connectFault
		password string
		within   time.Duration
		says     string
	}{
		"wrong password":               {connectFaults["login refused"], "secret", 5 * time.Second, kclient.RemedyLogin},
		"wrong password without reply": {connectFault{}, "wrong", 5 * time.Second, kclient.RemedyLogin},
		"wrong address":                {connectFaults["refused"], "secret", 20 * time.Second, "the seed brokers are right"},
		"broken issuer":                {connectFaults["issuer fails"], "secret", 20 * time.Second, errIssuer.Error()},
		"silent issuer":                {connectFaults["issuer hangs"], "secret", 2 * time.Minute, "SASL mechanism"},
	} {
		forEachFeature(t, name, c.fault, func(w *loginWorld, start func() (func(), error)) {
			w.password = c.password
			w.failFor(time.Hour, 0)
			began := time.Now()
			_, err := start()
			if took := time.Since(began); took > c.within || !strings.Contains(fmt.Sprint(err), c.says) {
				w.T.Errorf("after %v: %v", took, err)
			}
		})
	}
}

func TestFailedConnectionsSkipNoCheck(t *testing.T) {
	for i := range 20 { // Only the connection to the seed works, and kgo chooses which requests use it.
		synctest.Test(t, func(t *testing.T) {
			w := newLoginWorld(t, connectFaults["refused"])
			w.cfg.Timing.TTL = 5 * time.Second
			w.failFor(time.Duration(i+1)*200*time.Millisecond, 1)
			_, err := w.startWorker()
			kafkatest.WantFaults(t, err, "group.min.session.timeout.ms")
		})
	}
}

// inspectBrokers needs a new connection to each broker, while the other startup checks can reuse the connection to the seed broker.
// If the new connections are refused, inspectBrokers must return an error. Otherwise the process would start with an unchecked TTL.
func TestUnreachableBrokersFailTheirCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLoginWorld(t, connectFaults["refused"])
		cfg := w.cfg.withDefaults()
		var report Report
		err := withAdmin(w.Ctx(), cfg, nil, w.options(), func(admin *kadm.Client) error {
			listed, err := admin.ListBrokers(w.Ctx())
			testutil.Must(t, err)
			w.failFor(time.Hour, 0)
			return report.inspectBrokers(w.Ctx(), admin, cfg, listed.NodeIDs(), onlyErrors)
		})
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("the check returned %v, want the refused connection", err)
		}
		if len(report.Unchecked) > 0 {
			t.Errorf("the check skipped %q", report.Unchecked)
		}
	})
}

// kgo returns the errors of ListOffsets from a poll, although it repeats the request.
func TestFailedLookUpOfTheStartFailsNoPartition(t *testing.T) {
	for _, name := range []string{"proxy error", "connection limit", "login refused"} {
		synctest.Test(t, func(t *testing.T) {
			w := newLoginWorld(t, connectFaults[name])
			w.Cluster.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if req.(*kmsg.ListOffsetsRequest).Topics[0].Topic != "work" {
					return nil, nil, false
				}
				w.failFor(7*time.Second, 0)
				return nil, net.ErrClosed, true
			})
			use, err := w.startWorker()
			testutil.Must(t, err)
			use()
		})
	}
}

// renewalErrors is a hook.
type renewalErrors struct{ kafkatest.Troubles }

func (r *renewalErrors) OnRenewal(e ownership.RenewalEvent) {
	if e.Err != nil {
		r.OnTrouble(ownership.TroubleEvent{Err: e.Err})
	}
}

func TestFailedRenewalNamesAHungIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLoginWorld(t, connectFaults["issuer hangs"])
		reported := new(renewalErrors)
		w.cfg.Hooks = ownership.Hooks{reported}
		own, err := New(w.Ctx(), w.cfg, w.options()...)
		testutil.Must(t, err)
		defer own.Close(w.Ctx())
		time.Sleep(time.Second)
		w.failFor(13*time.Second, 0)
		time.Sleep(13 * time.Second)
		if reported.Heard("credentials of the SASL mechanism PLAIN: no result") == 0 {
			t.Errorf("the reports are %q", reported.Texts)
		}
	})
}
