package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// member starts a process of the library. Without Slots and Topics it is in the queue mode.
func member(t *testing.T, fake fakeKafka, cfg kafka.Config) *kafka.Ownership {
	cfg.Owner = "worker"
	cfg.AllowSingleReplica = true
	own, err := kafka.New(t.Context(), cfg, fake.options()...)
	testutil.Must(t, err)
	t.Cleanup(func() { own.Close(context.Background()) })
	return own
}

func adminOf(t *testing.T, fake fakeKafka) *kadm.Client {
	client, err := kgo.NewClient(fake.options()...)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

func (c cli) queue(args ...string) (row queueRow) {
	c.Helper()
	testutil.Must(c.T, json.Unmarshal([]byte(c.want(0, "", append([]string{"holder", "--json"}, args...)...)), &row))
	return row
}

// enqueue makes own wait for "job" until the test ends.
func enqueue(t *testing.T, own ownership.Ownership) {
	go func() {
		if held, err := own.Acquire(t.Context(), "job"); err == nil {
			held.Release(context.Background())
		}
	}()
}

func testWaiters(c cli, open func() ownership.Ownership) {
	hold(c.T, open(), "job")
	text := c.want(0, "worker#", "holder", "job")
	object := c.want(0, "worker#", "holder", "job", "--json")
	since := regexp.MustCompile(`(?m) +SINCE$| +2\S+$|,"since":"[^"]+"`)
	if since.ReplaceAllString(text+object, "") != c.want(0, "", "list")+c.want(0, "", "list", "--json") {
		c.Errorf("without waiters, holder differs from list by more than its time:\n%s%s", text, object)
	}
	var owners []string
	for i := range 3 {
		own := open()
		enqueue(c.T, own)
		owners = append(owners, own.(interface{ Owner() ownership.Owner }).Owner().String())
		testutil.Until(c.T, patience, "the waiter is shown", func() bool { return len(c.queue("job").Waiters) == i+1 })
	}
	pattern := "^" + regexp.QuoteMeta(text) + `\nPOSITION +WAITER +SINCE\n`
	for i, w := range c.queue("job").Waiters {
		if w.Position != i+1 || w.Owner != owners[i] || w.Since.IsZero() {
			c.Errorf("waiter %d is %+v, want %s", i+1, w, owners[i])
		}
		pattern += fmt.Sprintf(`%d +%s +2\S+\n`, i+1, owners[i])
	}
	if out := c.want(0, "", "holder", "job"); !regexp.MustCompile(pattern + "$").MatchString(out) {
		c.Errorf("want %s in:\n%s", pattern, out)
	}
	c.want(0, strings.TrimSuffix(object, "}\n")+`,"waiters":[`, "holder", "job", "--json")
}

func TestWaitersOnCassandra(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := onVirtualCassandra(t)
		testWaiters(c, func() ownership.Ownership {
			own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true})
			testutil.Must(t, err)
			t.Cleanup(func() { own.Close(context.Background()) })
			return own
		})
		fake.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, Table: cqlname.HintTable, Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no SELECT permission"}})
		for _, text := range []string{"job       worker#", "the waiters are not shown"} {
			c.want(0, text, "holder", "job")
		}
		for _, text := range []string{`"held":true`, `"waiters_unknown":true`} {
			c.want(0, text, "holder", "job", "--json")
		}
	})
}

func TestWaitersOnKafka(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		c.want(0, "ready", "schema", "apply", "--group=app")
		open := func() ownership.Ownership { return member(t, fake, kafka.Config{Group: "app"}) }
		testWaiters(c, open)
		own := open()
		for range maxWaitersShown {
			enqueue(t, own)
		}
		testutil.Until(t, patience, "JSON has all waiters", func() bool { return len(c.queue("job").Waiters) == maxWaitersShown+3 })
		if out := c.want(0, "\nand 3 more", "holder", "job"); strings.Count(out, "worker#") != 1+maxWaitersShown {
			t.Error(out)
		}
	})
}

func TestWaitersAreEscaped(t *testing.T) {
	var out transcript
	a := newApp(&console.Console{Stdout: &out}, nil)
	testutil.Must(t, a.printWaiters([]waiterRow{{Position: 1, Owner: "a\x1b[2J\n"}}))
	if !strings.Contains(out.String(), `a\x1b[2J\n`) {
		t.Errorf("%q", &out)
	}
}

func TestCommandsInTheQueueMode(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"search": nil, "group": {"--group=app"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testutil.Bubble(t, func(t *testing.T) {
				c, fake := onVirtualKafka(t)
				for _, group := range []string{"app", "other"} {
					c.want(0, "ready", "schema", "apply", "--group", group)
				}
				hold(t, member(t, fake, kafka.Config{Group: "other"}), "elsewhere")
				own := member(t, fake, kafka.Config{Group: "app"})
				c.flags = append(c.flags, flags...)
				watch := c.background("watch", "job")
				watch("(vacant)")
				hold(t, own, "job", "second")
				watch("worker#")
				for _, args := range []string{"list", "holder job", "members"} {
					c.want(0, `"group":"app"`, strings.Fields(args+" --json")...)
				}
				c.want(0, "(vacant)", "holder", "unused")
				c.want(0, "passed", "doctor")
				c.want(1, "queue mode", "status", "sink", "app")
				if out := c.want(0, "no other resource", "revoke", "--yes", "job"); strings.Contains(out, "slot") || !strings.Contains(out, "(vacant)") {
					t.Error(out)
				}
				c.want(0, "worker#", "holder", "second")
				for _, event := range []string{"claimed", "held", "revoked", "ended"} {
					c.want(0, event, "history", "job")
				}
			})
		})
	}
}

func TestDoctorTellsTheModesApart(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		c.want(0, "ready", "schema", "apply", "--group=new")
		c.want(console.ExitUnchecked, "start a process first", "doctor", "--group=new")

		// Only the queue mode warns of large segments whose age is limited.
		c.want(0, "ready", "schema", "apply", "--group=app", "--slots=1")
		large := "1073741824"
		_, err := adminOf(t, fake).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "segment.bytes", Value: &large}}, "app-claims")
		testutil.Must(t, err)
		slots := member(t, fake, kafka.Config{Group: "app", Slots: 1})
		hold(t, slots, "job")
		c.want(0, "passed", "doctor", "--group=app")
		testutil.Must(t, slots.Close(t.Context()))
		c.want(0, "passed", "doctor", "--group=app")

		queue := member(t, fake, kafka.Config{Group: "app"})
		c.want(0, "segment.bytes", "doctor")
		testutil.Must(t, queue.Close(t.Context()))
		c.want(0, "segment.bytes", "doctor", "--group=app")
		c.want(1, "cannot own topics", "doctor", "--group=app", "--topics=orders")
	})
}

func TestPrintedTopicSettingsAreThoseOfTheLibrary(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		created := make(chan []string, 1)
		fake.ControlKey(kmsg.CreateTopics.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			topic := req.(*kmsg.CreateTopicsRequest).Topics[0]
			var settings []string
			for _, setting := range topic.Configs {
				settings = append(settings, "--config "+setting.Name+"="+*setting.Value)
			}
			if strings.HasSuffix(topic.Topic, "-claims") {
				created <- settings
			}
			return nil, nil, false
		})
		for _, flags := range [][]string{{"--group=queue"}, {"--group=slots", "--slots=2"}, {"--job=report"}} {
			c.want(0, "ready", append([]string{"schema", "apply"}, flags...)...)
			if t.Failed() {
				return
			}
			want := <-created
			got := regexp.MustCompile(`--config [^ ;]+`).FindAllString(c.want(0, "", append([]string{"schema", "print"}, flags...)...), -1)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("%v: printed %v, want %v", flags, got, want)
			}
		}
	})
}
