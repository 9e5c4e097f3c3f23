//go:build linux

package monitoring

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kgo"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/metrics"
)

const serviceVariable = "TENURE_TEST_MONITORED_SERVICE"

func TestMain(m *testing.M) {
	spec := os.Getenv(serviceVariable)
	if spec == "" {
		os.Exit(cluster.Run(m))
	}
	if err := runService(spec); err != nil {
		log.Fatal(err)
	}
}

// A serviceSpec describes one replica.
type serviceSpec struct {
	App                string // The keyspace, and the prefix of topics and groups.
	Owner, SessionFile string
	Listen             string // The address of the metrics.
	Features           []string
	Timing             ownership.Timing
	Brokers, Nodes     []string
	Database           string
}

func (s serviceSpec) input() string       { return s.App + "-input" }
func (s serviceSpec) output() string      { return s.App + "-output" }
func (s serviceSpec) deadLetters() string { return s.App + "-dead" }

func (s serviceSpec) brokers() kgo.Opt { return kgo.SeedBrokers(s.Brokers...) }

// The messages that a replica adds to the library's log.
const (
	listeningMessage = "listening"
	workedMessage    = "worked"
	eventMessage     = "event"
	stoppedMessage   = "stopped"
)

// The lines of a replica's input.
const (
	breakOrder      = "break"
	repairOrder     = "repair"
	quarantineOrder = "quarantine"
	contendOrder    = "contend"
)

// A service is one feature in one replica.
type service struct {
	serviceSpec
	feature string
	log     *slog.Logger
	hooks   ownership.Hooks
	broken  *atomic.Bool // The application's own work fails or waits.
}

// runService runs the features and logs to its standard output, until its input ends.
func runService(text string) error {
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	slog.SetLogLoggerLevel(slog.LevelWarn)
	var spec serviceSpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		return err
	}
	recorder, err := serveMetrics(spec.Listen)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	var broken atomic.Bool
	var running sync.WaitGroup
	for _, name := range spec.Features {
		log := slog.With("feature", name)
		s := &service{serviceSpec: spec, feature: name, log: log, broken: &broken}
		s.hooks = ownership.Hooks{recorder, ownership.NewLogHook(log), fence.NewLogHook(log), eventLogger{s}}
		running.Go(func() { s.checkEnd(ctx, features[name].run(s, ctx)) })
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch lines.Text() {
		case breakOrder:
			broken.Store(true)
		case repairOrder:
			broken.Store(false)
		case quarantineOrder: // A real quarantine takes minutes of crashes.
			recorder.OnTrouble(ownership.TroubleEvent{Kind: ownership.TroubleQuarantine, Resource: "fatal/3", Err: ownership.ErrQuarantined})
		case contendOrder:
			running.Go(func() { contendInMemory(ctx, recorder) })
		}
	}
	stop()
	running.Wait()
	slog.Info(stoppedMessage)
	return nil
}

const lockHold = 300 * time.Millisecond

// contendInMemory takes a lock again and again, and makes one attempt on it during each hold.
func contendInMemory(ctx context.Context, recorder *metrics.Hook) {
	own, err := memory.New("contender", func(c *lease.Config) { c.Hooks = ownership.Hooks{recorder} })
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(context.Background())
	for ctx.Err() == nil {
		_, _ = ownership.WithLock(ctx, own, "order/1", 0, func(context.Context, *ownership.Tenure) error {
			_, _ = ownership.TryWithLock(ctx, own, "order/1", func(context.Context, *ownership.Tenure) error { return nil })
			time.Sleep(lockHold)
			return nil
		})
	}
}

func serveMetrics(address string) (*metrics.Hook, error) {
	reader, err := exporter.New()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	go http.Serve(listener, promhttp.Handler())
	slog.Info(listeningMessage, "address", listener.Addr().String())
	return metrics.New(metric.NewMeterProvider(metric.WithReader(reader)))
}

// checkEnd logs the result of a function that must run until ctx ends.
func (s *service) checkEnd(ctx context.Context, err error) {
	if ctx.Err() == nil || err != nil && !errors.Is(err, context.Canceled) {
		s.log.Error("the feature has ended", "error", fmt.Sprint(err))
	}
}

// shutDown calls a method such as Close, and logs its failure.
func (s *service) shutDown(step func(context.Context) error) {
	if err := step(context.Background()); err != nil {
		s.log.Error("the shutdown has failed", "error", err)
	}
}

// worked reports progress on a partition, shard or lock.
func (s *service) worked(unit int) { s.log.Info(workedMessage, "unit", unit) }

func (s *service) awaitRepair() {
	for s.broken.Load() {
		time.Sleep(pause / 10)
	}
}

func (s *service) cassandraConfig() cassandra.Config {
	return cassandra.Config{Keyspace: s.App, Owner: s.Owner, Timing: s.Timing, Hooks: s.hooks, SessionFile: s.SessionFile}
}

func (s *service) openCassandra(ctx context.Context) (*cassandra.Client, error) {
	nodes := gocql.NewCluster(s.Nodes...)
	nodes.ConnectTimeout = patience
	return cassandra.Open(ctx, nodes, s.cassandraConfig())
}

func (s *service) kafkaConfig() kafka.Config {
	return kafka.Config{Group: s.App + "-" + s.feature, Owner: s.Owner, Timing: s.Timing, Hooks: s.hooks, SessionFile: s.SessionFile}
}
