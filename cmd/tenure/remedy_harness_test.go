package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cmd/tenure/internal/sinkadmin"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// site is one cluster, with the log of all its services. Each topic has one partition.
type site struct {
	cli
	fake   fakeKafka
	client *kgo.Client
	admin  *kadm.Client
	log    *transcript
	// losesStatuses fails the requests with which adders publish a status.
	losesStatuses atomic.Bool
}

func newSite(t *testing.T, id string) *site {
	var network kfake.VirtualNetwork
	topics := kfake.SeedTopics(1, "orders", "refunds", "app-out", "other-out")
	c, fake := startKafka(t, network.DialContext, kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.ClusterID(id), topics)
	s := &site{cli: c, fake: fake, log: new(transcript)}
	s.connect()
	return s
}

// connect replaces the client, which remembers the ids of topics.
func (s *site) connect() {
	client, err := kgo.NewClient(s.fake.options(kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(s.T, err)
	s.Cleanup(client.Close)
	s.client = client
	s.admin = kadm.NewClient(client)
}

func (s *site) OnTrouble(e ownership.TroubleEvent) { fmt.Fprintln(s.log, e.Err) }

func (s *site) must(_ any, err error) {
	s.Helper()
	testutil.Must(s.T, err)
}

func (s *site) group(name string) kafka.Config {
	cfg := kafka.Config{Group: name, Topics: []string{"orders"}, Owner: "worker", AllowSingleReplica: true, Hooks: ownership.Hooks{s}}
	testutil.Must(s.T, kafka.CreateClaimsTopic(s.Context(), cfg, s.fake.options()...))
	return cfg
}

// settle outlasts a takeover after a crash, and the longest backoff.
func settle() { time.Sleep(40 * time.Second) }

func (s *site) send(topic, values string) {
	for value := range strings.FieldsSeq(values) {
		testutil.Must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		time.Sleep(time.Millisecond)
	}
}

func (s *site) read(topic string) (records []*kgo.Record) {
	// The client's first fetch can omit partitions. It must end in time for a second fetch to read them.
	shortWait := kgo.FetchMaxWait(250 * time.Millisecond)
	consumer, err := kgo.NewClient(s.fake.options(kgo.ConsumeTopics(topic), shortWait, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	testutil.Must(s.T, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(s.Context(), time.Second)
	defer cancel()
	for ctx.Err() == nil {
		records = append(records, consumer.PollFetches(ctx).Records()...)
	}
	return records
}

func (s *site) wantOutput(group, want string) {
	s.Helper()
	settle()
	var got []string
	for _, r := range s.read(group + "-out") {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, strings.Fields(want)) {
		s.Fatalf("the output of %s is %v, want [%s]; the log is:\n%s", group, got, want, s.log)
	}
}

func (s *site) setOffset(topic string, offset int64, metadata string) {
	at := kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: metadata}
	testutil.Must(s.T, s.admin.CommitAllOffsets(s.Context(), "app", kadm.Offsets{topic: {0: at}}))
}

func (s *site) deleteGroup() { s.must(s.admin.DeleteGroup(s.Context(), "app")) }

func (s *site) expire(before int64) {
	s.must(s.admin.DeleteRecords(s.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: before}}}))
}

func (s *site) recreateInput() {
	s.must(s.admin.DeleteTopic(s.Context(), "orders"))
	s.must(s.admin.CreateTopic(s.Context(), 1, 1, nil, "orders"))
	s.connect()
}

// mirror copies the committed records of topics to a new cluster.
func (s *site) mirror(topics ...string) *site {
	return s.copyTo(newSite(s.T, "west"), topics...)
}

func (s *site) copyTo(to *site, topics ...string) *site {
	for _, topic := range topics {
		_, _ = to.admin.CreateTopic(s.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, topic) // The inputs exist.
		testutil.Must(s.T, to.client.ProduceSync(s.Context(), s.read(topic)...).FirstErr())
	}
	return to
}

// translate copies an offset as MirrorMaker 2 does: it keeps the metadata, and can lower the offset.
func (s *site) translate(to *site, topic string, offset int64) {
	offsets, err := s.admin.FetchOffsets(s.Context(), "app")
	testutil.Must(s.T, err)
	to.setOffset(topic, offset, offsets[topic][0].Metadata)
}

var printedCommand = regexp.MustCompile(`tenure sink [^;\n]*`)

// blocked checks that the status and the owner's log give an advice. It returns the command that both print, or "".
func (s *site) blocked(group, advice string) (command string) {
	s.Helper()
	settle()
	var reasons string
	for line := range strings.Lines(s.want(0, `"state":"blocked"`, "status", "sink", group, "--json")) {
		var row sinkadmin.PartitionRow
		testutil.Must(s.T, json.Unmarshal([]byte(line), &row))
		reasons += row.Reason + "\n"
		command += row.Remedy
	}
	for _, text := range []string{reasons, s.log.String()} {
		if !strings.Contains(text, advice) || printedCommand.FindString(text) != command {
			s.Fatalf("want the advice %q and the command %q in:\n%s", advice, command, text)
		}
	}
	return command
}

func (s *site) wantNoCommand(group, advice string) {
	s.Helper()
	if command := s.blocked(group, advice); command != "" {
		s.Fatalf("no command is exact, but this one was printed: %s", command)
	}
}

// obey runs a command as it was printed, and confirms it.
func (s *site) obey(command string) {
	s.Helper()
	var out transcript
	args, found := strings.CutPrefix(command, "tenure ")
	if !found || s.execute(s.Context(), strings.Fields(args), strings.NewReader("y\n"), &out, &out) != 0 {
		s.Fatalf("%q has failed:\n%s", command, &out)
	}
}

// adder is a Worker that adds up the numbers in its input, and writes each total. A total of 0 is an empty state.
type adder struct {
	worker *kafka.Worker
	cut    atomic.Bool
}

type setting = func(*kafka.WorkerConfig)

func withRefunds(c *kafka.WorkerConfig) {
	c.Topics = []string{"orders", "refunds"}
	c.CoPartitioned = true
}

func stateIn(topic string) setting { return func(c *kafka.WorkerConfig) { c.StateTopic = topic } }

func (s *site) startAdder(group string, settings ...setting) *adder {
	s.Helper()
	cfg := kafka.WorkerConfig{Config: s.group(group), StateTopic: group + "-state"}
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		state := cmp.Or(kafka.StateOf(ctx), new(kafka.State))
		key := []byte("total")
		total, _ := strconv.Atoi(string(state.Get(key)))
		n, err := strconv.Atoi(string(r.Value))
		value := fmt.Append(nil, total+n)
		state.Put(key, value)
		if total+n == 0 {
			state.Put(key, nil)
		}
		return []*kgo.Record{{Topic: group + "-out", Value: value}}, err
	}
	for _, set := range settings {
		set(&cfg)
	}
	a := new(adder)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := s.dial(ctx, network, address)
		return cuttableConn{conn, &a.cut, &s.losesStatuses}, err
	}
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression()) // cuttableConn looks for the key of a status.
	var err error
	a.worker, err = kafka.NewWorker(s.Context(), cfg, append(s.fake.options(), kgo.Dialer(dial), uncompressed)...)
	testutil.Must(s.T, err)
	s.Cleanup(a.stop)
	settle()
	return a
}

func (a *adder) stop() { _ = a.worker.Close(context.Background()) }

func (a *adder) crash() {
	a.cut.Store(true)
	a.stop()
	settle()
}

type cuttableConn struct {
	net.Conn
	cut, losesStatuses *atomic.Bool
}

func (c cuttableConn) Write(p []byte) (int, error) {
	if c.cut.Load() || c.losesStatuses.Load() && bytes.Contains(p, []byte("hint/sink/")) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// onEachSite runs each test on its own cluster, whose input has 1, 2 and 4.
func onEachSite(t *testing.T, tests map[string]func(*site)) {
	t.Parallel()
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				s := newSite(t, "east")
				s.send("orders", "1 2 4")
				test(s)
			})
		})
	}
}
