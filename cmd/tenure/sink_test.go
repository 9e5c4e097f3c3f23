package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// numberSink stores the numbers in topic "orders", which has two partitions. A repeat adds a row.
type numberSink struct {
	cli
	client *kgo.Client
	db     *gocql.Session
}

func newNumberSink(t *testing.T) (numberSink, sink.Config) {
	c, fake := onVirtualKafka(t)
	_, _, db := onVirtualCassandra(t, "--journal")
	testutil.Must(t, db.Query("CREATE TABLE app.numbers (id uuid PRIMARY KEY, n int)").Exec())
	c.want(0, "ready", "schema", "apply", "--group=app")
	client, err := kgo.NewClient(fake.options(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 2, 1, nil, "orders")
	testutil.Must(t, err)
	cfg := sink.Config{
		Kafka:   kafka.Config{Group: "app", Topics: []string{"orders"}, Owner: "worker", AllowSingleReplica: true},
		Client:  fake.options(kgo.FetchMaxWait(50 * time.Millisecond)),
		Session: db,
		Journal: cassandra.JournalConfig{Keyspace: "app", Tables: []string{"numbers"}},
	}
	return numberSink{c, client, db}, cfg
}

func startNumberSink(t *testing.T) numberSink {
	s, cfg := newNumberSink(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		err := sink.Run(t.Context(), cfg, insertNumber)
		if err != nil {
			t.Error(err)
		}
	})
	return s
}

// send gives record n the time of second n.
func (s numberSink) send(partition int32, values ...string) {
	for _, value := range values {
		second, _ := strconv.Atoi(value)
		record := &kgo.Record{Partition: partition, Value: []byte(value), Timestamp: recordTime(second)}
		testutil.Must(s.T, s.client.ProduceSync(s.Context(), record).FirstErr())
	}
}

// testStart is an hour before the time at which a bubble starts.
var testStart = time.Date(1999, 12, 31, 23, 0, 0, 0, time.UTC)

func recordTime(second int) time.Time { return testStart.Add(time.Duration(second) * time.Second) }

func (s numberSink) awaitStored(want ...int) {
	s.Helper()
	testutil.Until(s.T, patience, fmt.Sprint("the table has ", want), func() bool {
		var got []int
		var n int
		for rows := s.db.Query("SELECT n FROM app.numbers").Iter(); rows.Scan(&n); {
			got = append(got, n)
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}

func (s numberSink) awaitStatus(text string, args ...string) string {
	s.Helper()
	var out *transcript
	testutil.Until(s.T, patience, "the status has "+text, func() bool {
		out = new(transcript)
		s.execute(s.Context(), slices.Concat([]string{"status", "sink"}, args), nil, out, out)
		return strings.Contains(out.String(), text)
	})
	return out.String()
}

// ask runs a command until it asks. The returned function answers, and returns the exit status and the output.
func (s numberSink) ask(ctx context.Context, args ...string) (answer func(string) (int, string)) {
	stdin, answers := io.Pipe()
	var out transcript
	status := make(chan int, 1)
	go func() { status <- s.execute(ctx, args, stdin, &out, &out) }()
	testutil.Until(s.T, patience, "the command asks", func() bool { return strings.Contains(out.String(), "Continue?") })
	return func(text string) (int, string) {
		defer answers.Close()
		if text != "" {
			fmt.Fprintln(answers, text)
		}
		return <-status, out.String()
	}
}

func TestSinkSkip(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		s := startNumberSink(t)
		s.send(0, "1", "2", "oops", "4", "5")
		if list := s.awaitStatus("orders/0: the record at offset 2 cannot be written"); !strings.Contains(list, "tenure sink skip app orders/0 2") || strings.Contains(list, "oops") {
			t.Errorf("the list must name the command and no record:\n%s", list)
		}
		s.awaitStatus(`"offset":0,"end":0,"lag":0,"state":"ok"`, "app", "--json")
		s.want(1, "no record blocks orders/1", "sink", "skip", "app", "orders/1", "--yes")
		s.want(1, "at offset 2, not 3", "sink", "skip", "app", "orders/0", "3", "--yes")
		s.want(1, "no change of the input blocks", "sink", "accept", "app", "orders", "--yes")
		s.want(1, "such as orders/0", "sink", "skip", "app", "orders/7", "--yes")

		late := s.ask(t.Context(), "sink", "skip", "app", "orders/0")
		s.want(0, `"from":2,"to":3,"result":"applied"`, "sink", "skip", "app", "orders/0", "--yes", "--json", "--owner=alice")
		s.send(0, "oops", "7")
		s.awaitStatus("the record at offset 5", "app")
		if status, out := late("y"); status != 1 || !strings.Contains(out, "refused") {
			t.Errorf("a second operator got status %d:\n%s", status, out)
		}
		s.awaitStored(1, 2, 4, 5)
		s.want(0, "applied: from offset 2 to 3, requested by alice", "history", "orders/0", "--group=app")
	})
}

func TestSinkSeek(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		s := startNumberSink(t)
		s.send(0, "1", "2", "3")
		s.send(1, "4", "5")
		s.awaitStored(1, 2, 3, 4, 5)
		s.want(0, "already there", "sink", "seek", "app", "orders", "--end", "--yes")
		s.want(1, "from 0 to 3", "sink", "seek", "app", "orders/0", "--offset=4", "--yes")
		s.want(0, "offsets 2 to 2 will be applied again", "sink", "seek", "app", "orders", "--time", recordTime(3).Format(time.RFC3339), "--yes")
		s.awaitStored(1, 2, 3, 3, 4, 4, 5, 5)

		// The partition stays where the operator saw it, although records arrive.
		answer := s.ask(t.Context(), "sink", "seek", "app", "orders/1", "--start")
		s.send(1, "6")
		s.awaitStatus("paused", "app")
		if status, out := answer("y"); status != 0 {
			t.Errorf("status %d:\n%s", status, out)
		}
		s.awaitStored(1, 2, 3, 3, 4, 4, 4, 5, 5, 5, 6)

		ctx, interrupt := context.WithCancel(t.Context())
		answer = s.ask(ctx, "sink", "seek", "app", "orders", "--start")
		s.send(0, "7")
		interrupt()
		if status, out := answer(""); status != 1 || !strings.Contains(out, "nothing was changed") {
			t.Errorf("status %d:\n%s", status, out)
		}
		s.awaitStored(1, 2, 3, 3, 4, 4, 4, 5, 5, 5, 6, 7)
	})
}

func TestSinkPause(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		s := startNumberSink(t)
		s.send(0, "1")
		s.awaitStored(1)
		s.want(0, "alice paused it", "sink", "pause", "app", "orders/0", "--owner=alice")
		s.send(0, "2", "3")
		s.send(1, "4")
		s.awaitStored(1, 4)
		s.want(0, "applied", "sink", "seek", "app", "orders/0", "--offset=2", "--yes")
		s.awaitStatus(`"offset":2,"end":3,"lag":1,"state":"paused"`, "app", "--json")
		s.want(0, "orders/1", "sink", "resume", "app", "orders")
		s.awaitStored(1, 3, 4)
	})
}

func TestWorkerSkipAndSeek(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		s, cfg := newNumberSink(t)
		store := func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil {
				return nil, err
			}
			return nil, s.db.Query("INSERT INTO app.numbers (id, n) VALUES (?, ?)", gocql.MustRandomUUID(), n).Exec()
		}
		worker, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: cfg.Kafka, Handle: store}, cfg.Client...)
		testutil.Must(t, err)
		defer worker.Close(t.Context())
		s.send(0, "1", "oops", "3")
		s.awaitStatus("tenure sink skip app orders/0 1")
		s.want(0, "applied", "sink", "skip", "app", "orders/0", "1", "--yes")
		s.awaitStored(1, 3)
		s.want(0, "applied", "sink", "seek", "app", "orders/0", "--offset=2", "--yes")
		s.awaitStored(1, 3, 3)
		s.awaitStatus(`"offset":3,"end":3,"lag":0,"state":"ok"`, "app", "--json")
	})
}

func TestSinkUsage(t *testing.T) {
	c := cli{T: t}
	for args, want := range map[string]string{
		"":                              "skip, seek, accept, cancel",
		"skip app orders":               "TOPIC/PARTITION",
		"skip app orders/0 x":           `OFFSET is "x"`,
		"seek app orders":               "exactly one of",
		"seek app orders --start --end": "exactly one of",
		"seek app orders --offset=1":    "one partition",
		"seek app orders/0 --offset=-1": "must not be negative",
		"seek app orders --time=noon":   `--time is "noon"`,
	} {
		c.want(2, want, append([]string{"sink"}, strings.Fields(args)...)...)
	}
}

func TestSuggestedCommandKeepsNamesAsText(t *testing.T) {
	got := sinkctl.SeekCommand("-a b'; rm", "orders/0", 3)
	if want := `tenure sink seek --offset 3 -- '-a b'\''; rm' orders/0`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
