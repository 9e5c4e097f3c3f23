package kclient

import (
	"context"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

type bytesPool struct{ kgo.PoolDecompressBytes }

func TestEachOptionIsRecognised(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	gzip, err := kgo.DefaultCompressor(kgo.GzipCompression())
	testutil.Must(t, err)
	filters := map[string]func([]kgo.Opt) []kgo.Opt{"own": forOwnClient, "input": InputOptions, "connection": ConnectionOptions}
	// Where an option has a default, one of the values is that default.
	for _, c := range []struct {
		keptBy, warning string
		opts            []kgo.Opt
	}{
		{"own input connection", "", []kgo.Opt{
			kgo.ClientID("kgo"), kgo.DialTLS(), kgo.MetadataMinAge(time.Minute), kgo.WithLogger(nil),
			newCluster(), Main(), OutageOptions()[0],
		}},
		{"own input", "", []kgo.Opt{
			kgo.ProducerBatchCompression(), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerBatchCompression(kgo.SnappyCompression(), kgo.NoCompression()), kgo.WithCompressor(nil), kgo.WithCompressor(gzip),
			kgo.WithDecompressor(nil), kgo.WithDecompressor(kgo.DefaultDecompressor()), kgo.Rack(""), kgo.Rack("r"), kgo.BalanceRacks(),
			kgo.DisableFetchCRCValidation(), kgo.DisableFetchSessions(),
			kgo.BrokerMaxWriteBytes(defaultRequestBytes), kgo.BrokerMaxWriteBytes(1 << 30),
			kgo.BrokerMaxReadBytes(defaultRequestBytes), kgo.BrokerMaxReadBytes(1 << 30),
			kgo.WithContext(context.Background()), kgo.WithContext(ended), kgo.WithHooks(new(spy)),
		}},
		{"input", "", []kgo.Opt{
			kgo.WithPools(bytesPool{}), kgo.MaxDecompressBatchBytes(1), kgo.MaxDecompressBatchBytes(1 << 30),
			kgo.BrokerMaxReadBytes(1024), kgo.BrokerMaxReadBytes(defaultRequestBytes - 1), kgo.FetchMaxBytes(1 << 20), kgo.ProducerLinger(0),
			kgo.ProducerBatchMaxBytes(defaultBatchBytes), kgo.ProducerBatchMaxBytes(2 << 20),
		}},
		{"", "", []kgo.Opt{kgo.KeepRetryableFetchErrors()}},
		{"connection", "AllowAutoTopicCreation", []kgo.Opt{kgo.AllowAutoTopicCreation()}},
		{"input", "BrokerMaxWriteBytes", []kgo.Opt{kgo.BrokerMaxWriteBytes(1024), kgo.BrokerMaxWriteBytes(defaultRequestBytes - 1)}},
		{"input", "ProducerBatchMaxBytes", []kgo.Opt{
			kgo.ProducerBatchMaxBytes(defaultBatchBytes - 1), kgo.ProducerBatchMaxBytesFn(func(string) int32 { return 512 }),
		}},
		{"input", "TransactionTimeout", []kgo.Opt{kgo.TransactionTimeout(40 * time.Second), kgo.TransactionTimeout(time.Minute)}},
		{"input", "ProduceRequestTimeout", []kgo.Opt{kgo.ProduceRequestTimeout(10 * time.Second), kgo.ProduceRequestTimeout(time.Minute)}},
		{"input", "RecordDeliveryTimeout", []kgo.Opt{kgo.RecordDeliveryTimeout(0), kgo.RecordDeliveryTimeout(time.Minute)}},
		{"input", "RecordRetries", []kgo.Opt{kgo.RecordRetries(math.MaxInt), kgo.RecordRetries(0)}},
		{"input", "MaxBufferedRecords", []kgo.Opt{kgo.MaxBufferedRecords(50_000), kgo.MaxBufferedRecords(1)}},
		{"input", "MaxBufferedBytes", []kgo.Opt{kgo.MaxBufferedBytes(0), kgo.MaxBufferedBytes(1)}},
		{"input", "ProducerOnDataLossDetected", []kgo.Opt{kgo.ProducerOnDataLossDetected(func(string, int32) {})}},
		{"input", "RackAwarePartitioning", []kgo.Opt{kgo.RackAwarePartitioning()}},
	} {
		for i, opt := range c.opts {
			users := []kgo.Opt{kgo.ClientID("app"), opt}
			for name, filter := range filters {
				want := 1
				if strings.Contains(c.keptBy, name) {
					want = 2
				}
				if got := len(filter(users)); got != want {
					t.Errorf("option %d of %q, %q: the filter %s keeps %d options, want %d", i, c.keptBy, c.warning, name, got, want)
				}
			}
			got := IgnoredOptions(users)
			if (got != nil) != (c.warning != "") || got != nil && !strings.Contains(got.Error(), "writes: kgo."+c.warning+" (") {
				t.Errorf("option %d of %q, %q: the warning is %v", i, c.keptBy, c.warning, got)
			}
		}
	}
}

func TestProducerOfFindsOptionsWithKgosDefaults(t *testing.T) {
	if p := ProducerOf([]kgo.Opt{kgo.ProducerLinger(0)}); p != (Producer{}) {
		t.Errorf("without its options: %+v", p)
	}
	for _, compression := range []kgo.Opt{kgo.ProducerBatchCompression(kgo.SnappyCompression(), kgo.NoCompression()), kgo.WithCompressor(nil)} {
		p := ProducerOf([]kgo.Opt{
			compression, kgo.RecordPartitioner(kgo.UniformBytesPartitioner(64<<10, true, true, nil)), kgo.ProducerBatchMaxBytes(defaultBatchBytes),
		})
		if p.Partitioner == nil || p.Compressor == nil || p.Compressor == (placeholder{Context: context.Background()}) || p.BatchLimits.Of("t") != defaultBatchBytes {
			t.Errorf("got %+v", p)
		}
	}
}

func TestProbesLeaveTheUsersPluginsAlone(t *testing.T) {
	var hook, mechanism, logger, dialer spy
	users := []kgo.Opt{
		kgo.SeedBrokers("127.0.0.1:1"), kgo.WithHooks(&hook, []kgo.Hook{&hook}), kgo.SASL(&mechanism), kgo.WithLogger(&logger),
		kgo.Dialer(dialer.dial), kgo.ConsumeTopics("t"), kgo.Rack("r"), kgo.AllowAutoTopicCreation(),
	}
	forOwnClient(users)
	InputOptions(users)
	ConnectionOptions(users)
	ProducerOf(users)
	_ = IgnoredOptions(users)
	_, err := SettingsOf(users)
	testutil.Must(t, err)
	limitLog(users)
	for name, s := range map[string]*spy{"hook": &hook, "mechanism": &mechanism, "logger": &logger, "dialer": &dialer} {
		if n := s.calls.Load(); n > 0 {
			t.Errorf("the %s got %d calls", name, n)
		}
	}
}

func TestFiltersDoNotCallTheUsersBatchLimit(t *testing.T) {
	users := []kgo.Opt{kgo.Rack("r"), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchMaxBytesFn(func(string) int32 { panic("called") })}
	if own, input, connection := len(forOwnClient(users)), len(InputOptions(users)), len(ConnectionOptions(users)); own != 1 || input != 2 || connection != 1 {
		t.Errorf("%d, %d and %d options are left", own, input, connection)
	}
	limitLog(users)
}

func TestInvalidOptionsAreLeftForCheckOptions(t *testing.T) {
	for _, invalid := range []kgo.Opt{nil, kgo.SeedBrokers()} {
		kept := ConnectionOptions(ShareBrokers([]kgo.Opt{invalid, kgo.WithContext(t.Context())}))
		if len(kept) != 3 || CheckOptions(kept) == nil { // ShareBrokers adds two.
			t.Errorf("%d options are left: %v", len(kept), CheckOptions(kept))
		}
	}
}

func TestLastLoggerIsWrapped(t *testing.T) {
	logger := new(spy)
	users := []kgo.Opt{kgo.WithLogger(new(spy)), kgo.WithLogger(logger), kgo.BrokerMaxReadBytes(1024), kgo.FetchMaxBytes(1024)}
	for want, opts := range map[any][]kgo.Opt{warningsOnly{logger}: users, nil: slices.Concat(users, []kgo.Opt{kgo.WithLogger(nil)})} {
		cl, err := closedClient([]kgo.Opt{LogWarningsOnly(opts)})
		testutil.Must(t, err)
		if got := cl.OptValue(kgo.WithLogger); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func BenchmarkNew(b *testing.B) {
	for name, fifth := range map[string]kgo.Opt{
		"client": kgo.DialTLS(), "consumer": kgo.FetchMaxWait(time.Second), "hook": kgo.WithHooks(new(spy)),
	} {
		users := ShareBrokers([]kgo.Opt{
			kgo.SeedBrokers("127.0.0.1:1"), kgo.ClientID("app"), kgo.SASL(plain.Auth{User: "u", Pass: "p"}.AsMechanism()),
			kgo.WithLogger(kgo.BasicLogger(io.Discard, kgo.LogLevelInfo, nil)), fifth,
		})
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				cl, err := New(time.Second, users) // It never connects.
				if err != nil {
					b.Fatal(err)
				}
				cl.Close()
			}
		})
	}
}

// spy is a hook, a logger, a SASL mechanism and a dialer that counts its calls.
type spy struct {
	sasl.Mechanism
	calls atomic.Int32
}

func (s *spy) OnNewClient(*kgo.Client)          { s.calls.Add(1) }
func (s *spy) OnClientClosed(*kgo.Client)       { s.calls.Add(1) }
func (s *spy) Close()                           { s.calls.Add(1) }
func (s *spy) Log(kgo.LogLevel, string, ...any) { s.calls.Add(1) }
func (s *spy) Level() kgo.LogLevel              { return kgo.LogLevelDebug }

func (s *spy) dial(context.Context, string, string) (net.Conn, error) {
	s.calls.Add(1)
	return nil, net.ErrClosed
}
