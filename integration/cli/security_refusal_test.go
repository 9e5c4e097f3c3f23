//go:build linux

package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// kafkaSecrets is what a service presents to the brokers.
type kafkaSecrets struct {
	password string
	tls      *tls.Config
}

func adminSecrets() kafkaSecrets { return kafkaSecrets{"admin", cluster.ClientIdentity().Config()} }

// kafkaService has secrets that a test can replace, and connections that it can end.
type kafkaService struct {
	hosts   []string
	secrets atomic.Pointer[kafkaSecrets]
	log     child.Log
	link    testutil.Dialer
}

func newKafkaService(hosts []string, secrets kafkaSecrets) *kafkaService {
	s := &kafkaService{hosts: hosts}
	s.secrets.Store(&secrets)
	return s
}

func (s *kafkaService) options() []kgo.Opt {
	login := scram.Sha256(func(context.Context) (scram.Auth, error) {
		return scram.Auth{User: "admin", Pass: s.secrets.Load().password}, nil
	})
	dialer := tlsDialer(&s.link, func() *tls.Config { return s.secrets.Load().tls })
	return []kgo.Opt{kgo.SeedBrokers(s.hosts...), kgo.DisableClientMetrics(), kgo.SASL(login), dialer}
}

// reconnectWith ends all connections, as the restart of a broker does.
func (s *kafkaService) reconnectWith(secrets kafkaSecrets) {
	s.secrets.Store(&secrets)
	s.link.Disconnect()
}

func (s *kafkaService) config(ttl time.Duration) kafka.Config {
	log := slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return kafka.Config{
		Group: fmt.Sprint("refused", time.Now().UnixNano()), Replicas: 1, AllowSingleReplica: true, AllowShortSession: true, Owner: "service",
		Timing: ownership.Timing{TTL: ttl}, Hooks: ownership.Hooks{ownership.NewLogHook(log), fence.NewLogHook(log)},
	}
}

// refusal is a reason for which no connection opens.
type refusal struct {
	name    string
	secrets kafkaSecrets
	want    string // in every warning
}

func refusals() []refusal {
	withTLS := func(change func(*tls.Config)) kafkaSecrets {
		secrets := adminSecrets()
		change(secrets.tls)
		return secrets
	}
	foreign := cluster.ForeignIdentity().Config()
	expired := cluster.ExpiringIdentity(time.Now().Add(-time.Hour)).Config()
	return []refusal{
		{"old password", kafkaSecrets{"old-secret", adminSecrets().tls}, "check user and password"},
		{"expired client", kafkaSecrets{"admin", expired}, "client certificate"},
		{"expired client on TLS 1.2", withTLS(func(c *tls.Config) {
			c.Certificates = expired.Certificates
			c.MaxVersion = tls.VersionTLS12
		}), "client certificate"},
		{"untrusted client", withTLS(func(c *tls.Config) { c.Certificates = foreign.Certificates }), "client certificate"},
		{"expired broker", withTLS(func(c *tls.Config) { c.Time = func() time.Time { return time.Now().AddDate(1, 0, 0) } }), "broker's certificate"},
		{"untrusted broker", withTLS(func(c *tls.Config) { c.RootCAs = foreign.RootCAs }), "broker's certificate"},
	}
}

func securedBroker(t *testing.T) []string {
	cluster.FullOnly(t)
	return securedKafka.ForTest(t).Addresses()
}

// startWriter holds a lock and writes through a fence until the test ends. It returns the current tenure.
func (s *kafkaService) startWriter(t *testing.T, cfg kafka.Config, topic string) func() *ownership.Tenure {
	client, err := kafka.Open(t.Context(), cfg, s.options()...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = client.Close(context.Background()) })
	var current atomic.Pointer[ownership.Tenure]
	background(t, func(ctx context.Context) error {
		return ownership.Run(ctx, client, "leader", func(ctx context.Context, held *ownership.Tenure) error {
			w, err := client.TakeOver(ctx, held)
			for err == nil {
				if _, err = w.Write(ctx, &kgo.Record{Topic: topic}); err == nil {
					current.Store(held)
					err = retry.Sleep(ctx, 500*time.Millisecond)
				}
			}
			return err
		})
	})
	return current.Load
}

// startWorker consumes a topic until the test ends. It returns the current tenure.
func (s *kafkaService) startWorker(t *testing.T, cfg kafka.Config, topic string) func() *ownership.Tenure {
	cfg.Topics = []string{topic}
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg, s.options()...))
	var current atomic.Pointer[ownership.Tenure]
	worker, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: cfg, Work: func(ctx context.Context, p *kafka.Partition) error {
		current.Store(p.Tenure())
		for {
			if _, err := p.Next(ctx); err != nil {
				return err
			}
		}
	}}, s.options()...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = worker.Close(context.Background()) })
	return current.Load
}

// start runs a service of one kind with an observer, and returns its current tenure.
func (s *kafkaService) start(t *testing.T, kind string, ttl time.Duration) func() *ownership.Tenure {
	cfg := s.config(ttl)
	client, err := kgo.NewClient(s.options()...)
	testutil.Must(t, err)
	defer client.Close()
	topic := cfg.Group + "-data"
	created, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, topic)
	testutil.Must(t, cmp.Or(err, created.Err))
	start := s.startWriter
	switch kind {
	case "slots":
		cfg.Slots = 1
	case "worker":
		start = s.startWorker
	}
	current := start(t, cfg, topic)
	testutil.Until(t, patience, "the service works", func() bool { return current() != nil })
	cfg.Hooks = s.config(ttl).Hooks // A shared hook would log only the first error with this cause.
	observer, err := kafka.NewObserver(t.Context(), cfg, s.options()...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = observer.Close(context.Background()) })
	return current
}

var serviceKinds = []string{"queue", "slots", "worker"}

// together runs subtests that mostly wait, without the limit of -parallel.
func together(t *testing.T, tests map[string]func(*testing.T)) {
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

// await waits until the service has logged a warning about each of the topics after the offset, and returns those warnings.
func (s *kafkaService) await(t *testing.T, offset int, topics ...string) string {
	for _, topic := range topics {
		testutil.Until(t, patience, "a warning has "+topic, func() bool { return strings.Contains(s.log.String()[offset:], topic) })
	}
	return s.log.String()[offset:]
}

func TestKafkaWarningsNameTheRefusal(t *testing.T) {
	hosts := securedBroker(t)
	for batch := range slices.Chunk(refusals(), 3) {
		tests := map[string]func(*testing.T){}
		for _, r := range batch {
			for _, kind := range serviceKinds {
				tests[r.name+"/"+kind] = func(t *testing.T) { testWarnings(t, hosts, kind, r) }
			}
		}
		together(t, tests)
	}
}

func testWarnings(t *testing.T, hosts []string, kind string, r refusal) {
	s := newKafkaService(hosts, adminSecrets())
	current := s.start(t, kind, 7*time.Second)
	first := current()
	before := len(s.log.String())
	s.reconnectWith(r.secrets)
	warnings := s.await(t, before, r.want, "describing ", "tenure lost")
	named := strings.LastIndex(warnings[:strings.Index(warnings, r.want)], "\n") + 1
	if strings.Contains(warnings[:named], "tenure lost") { // Other warnings can precede the broker's first answer.
		t.Errorf("the cause comes late in: %s", warnings)
	}
	for line := range strings.Lines(warnings[named:]) {
		if !strings.Contains(line, r.want) || strings.Contains(line, " up") || strings.Contains(line, "ACL") || strings.Contains(line, "old-secret") {
			t.Errorf("want only the cause %q in: %s", r.want, line)
		}
	}
	s.reconnectWith(adminSecrets())
	testutil.Until(t, patience, "the service works again", func() bool { return current() != first })
}

func TestKafkaTenureOutlastsALateSecret(t *testing.T) {
	hosts := securedBroker(t)
	tests := map[string]func(*testing.T){}
	for _, r := range refusals()[:2] { // kgo gets these two after the dial.
		for _, kind := range serviceKinds {
			tests[r.name+"/"+kind] = func(t *testing.T) {
				const ttl = 20 * time.Second
				s := newKafkaService(hosts, adminSecrets())
				held := s.start(t, kind, ttl)()
				began := time.Now()
				s.reconnectWith(r.secrets)
				s.await(t, 0, "msg=renewal")
				s.secrets.Store(new(adminSecrets()))
				testutil.Until(t, patience, "a TTL has passed", func() bool { return held.Err() != nil || time.Since(began) > ttl })
				if err := held.Err(); err != nil {
					t.Errorf("%v, after:\n%s", err, s.log.String())
				}
			}
		}
	}
	together(t, tests)
}

func TestKafkaConstructorsNameTheRefusal(t *testing.T) {
	hosts := securedBroker(t)
	tests := map[string]func(*testing.T){}
	for _, r := range refusals() {
		s := newKafkaService(hosts, r.secrets)
		cfg := s.config(7 * time.Second)
		opts := s.options()
		worker := kafka.WorkerConfig{Config: cfg, Work: func(context.Context, *kafka.Partition) error { return nil }}
		worker.Topics = []string{"orders"}
		for name, call := range map[string]func(context.Context) (any, error){
			"Open":        func(ctx context.Context) (any, error) { return kafka.Open(ctx, cfg, opts...) },
			"New":         func(ctx context.Context) (any, error) { return kafka.New(ctx, cfg, opts...) },
			"NewObserver": func(ctx context.Context) (any, error) { return kafka.NewObserver(ctx, cfg, opts...) },
			"NewWorker":   func(ctx context.Context) (any, error) { return kafka.NewWorker(ctx, worker, opts...) },
			"Inspect":     func(ctx context.Context) (any, error) { return kafka.Inspect(ctx, cfg, opts...) },
		} {
			tests[r.name+"/"+name] = func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := call(ctx)
				if text := fmt.Sprint(err); !strings.Contains(text, r.want) || strings.Contains(text, " up") {
					t.Errorf("want %q in: %v", r.want, err)
				}
			}
		}
	}
	together(t, tests)
}
