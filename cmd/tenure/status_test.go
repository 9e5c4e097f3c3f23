package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// overview runs a bare status, and requires its output to match a pattern.
func (c cli) overview(status int, pattern string, flags ...string) string {
	c.Helper()
	out := c.want(status, "", append(flags, "status")...)
	if !regexp.MustCompile("(?s)" + pattern).MatchString(out) {
		c.Errorf("the output lacks %q:\n%s", pattern, out)
	}
	return out
}

func (c cli) wantHealthy(flags ...string) {
	c.Helper()
	c.overview(0, "No problems found", flags...)
}

// follow runs the command that follows a label in an output, without any other flag, and returns what it prints.
func (c cli) follow(output, label string) string {
	c.Helper()
	_, rest, found := strings.Cut(output, label+": tenure ")
	command, _, _ := strings.Cut(rest, "\n")
	c.flags = nil
	var out transcript
	if !found || c.execute(c.Context(), strings.Fields(command), strings.NewReader("y\n"), &out, &out) != 0 {
		c.Fatalf("%q has failed:\n%s", command, &out)
	}
	return out.String()
}

func (s *site) startForeign(group string) *kgo.Client {
	client, err := kgo.NewClient(s.fake.options(kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"))...)
	testutil.Must(s.T, err)
	s.Cleanup(client.Close)
	settle()
	return client
}

func handleFor(d time.Duration) setting {
	return func(c *kafka.WorkerConfig) {
		c.Handle = func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			select {
			case <-ctx.Done():
			case <-time.After(d):
			}
			return nil, ctx.Err()
		}
	}
}

func TestStatusLeadsToTheRepair(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"timer": func(s *site) {
			s.startAdder("app", withBadTimer)
			s.send("orders", "8")
			out := s.overview(1, "BLOCKED partition orders/0 of group app.*OnTimer")
			s.follow(out, "next")
			s.wantOutput("app", "1 3 7")
			s.follow(out, "drop the timer with")
			s.wantOutput("app", "1 3 7 15")
			s.wantHealthy()
		},
		"record": func(s *site) {
			s.send("orders", "x 8")
			s.startAdder("app")
			s.follow(s.overview(1, "BLOCKED.*offset 3"), "drop the record with")
			s.wantOutput("app", "1 3 7 15")
		},
		"failing": func(s *site) {
			s.startAdder("app", func(c *kafka.WorkerConfig) {
				c.Handle = func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, context.DeadlineExceeded }
			})
			s.follow(s.overview(1, "FAILING"), "next")
		},
		"quarantined": func(s *site) {
			s.startAdder("app")
			o, err := kafka.NewObserver(s.Context(), kafka.Config{Group: "app"}, s.fake.options()...)
			testutil.Must(s.T, err)
			defer o.Close(s.Context())
			status := sinkctl.StatusOf(access.Of(o).SinkControl(), "orders/0")
			status.Quarantine = time.Now().Add(time.Hour)
			testutil.Must(s.T, sinkctl.Publish(s.Context(), access.Of(o).SinkControl(), "orders/0", *status))
			s.overview(1, "QUARANTINED.*try again with: tenure --.* sink resume app orders/0")
		},
		"reset": func(s *site) {
			s.startAdder("app").stop()
			s.send("orders", "8")
			s.setOffset("orders", 4, "")
			s.startAdder("app")
			s.follow(s.overview(1, "BLOCKED"), "next")
			s.wantOutput("app", "1 3 7 15")
		},
		"paused, with another claims topic": func(s *site) {
			s.startAdder("app", func(c *kafka.WorkerConfig) { c.Group, c.ClaimsTopic = "renamed", "app-claims" })
			s.overview(3, "UNKNOWN group renamed.*--claims-topic")
			s.flags = append(s.flags, "--group=renamed", "--claims-topic=app-claims")
			s.obey("tenure sink pause renamed orders")
			s.follow(s.overview(1, "PAUSED"), "next")
			s.wantHealthy()
		},
		"hung": func(s *site) {
			s.startAdder("app", handleFor(time.Hour))
			s.follow(s.overview(1, "SLOW.*offset 0"), "next")
		},
		"open transaction": func(s *site) {
			s.startAdder("app")
			producer, err := kgo.NewClient(s.fake.options(kgo.TransactionalID("upstream"), kgo.TransactionTimeout(10*time.Minute))...)
			testutil.Must(s.T, err)
			defer producer.Close()
			for _, long := range []bool{false, false, true, false} {
				testutil.Must(s.T, producer.BeginTransaction())
				old := &kgo.Record{Topic: "orders", Value: []byte("1"), Timestamp: time.Now().Add(-time.Hour)}
				testutil.Must(s.T, producer.ProduceSync(s.Context(), old).FirstErr())
				settle()
				s.overview(0, "transaction is open", "--json")
				if long {
					settle()
					s.follow(s.overview(1, "WAITING partition orders/0.*transaction"), "next")
				}
				testutil.Must(s.T, producer.EndTransaction(s.Context(), kgo.TryCommit))
				s.wantHealthy()
			}
		},
		"deleted changelog": func(s *site) {
			s.startAdder("app")
			s.must(s.admin.DeleteTopic(s.Context(), "app-state"))
			s.send("orders", "8")
			settle()
			s.overview(1, "changelog app-state is missing.*next: tenure .*--group=app doctor")
		},
		"down": func(s *site) {
			s.startAdder("app").stop()
			s.deleteGroup()
			s.follow(s.overview(1, "UNOWNED.*no process runs"), "next")
		},
		"foreign member": func(s *site) {
			s.startAdder("app").stop()
			foreign := s.startForeign("app")
			s.follow(s.overview(1, "UNOWNED.*does not use Tenure.*do not stop another service"), "next")
			foreign.Close()
			s.startAdder("app")
			s.wantHealthy()
		},
	})
}

func TestStatusRaisesNoFalseAlarm(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"foreign groups": func(s *site) {
			s.startAdder("app")
			s.must(s.admin.CreateTopics(s.Context(), 1, 1, nil, "insurance-claims", "empty-claims"))
			s.send("insurance-claims", "a b")
			for _, group := range []string{"insurance", "empty", "plain"} {
				s.startForeign(group)
			}
			s.wantHealthy()
		},
		"deployment": func(s *site) {
			s.must(s.admin.UpdatePartitions(s.Context(), 4, "orders"))
			old := s.startAdder("app")
			for _, step := range []func(){func() { s.startAdder("app") }, old.stop} {
				var running sync.WaitGroup
				running.Go(step)
				for range 8 {
					time.Sleep(500 * time.Millisecond)
					s.wantHealthy()
				}
				running.Wait()
			}
		},
		"behind": func(s *site) {
			s.send("orders", strings.Repeat("1 ", 300))
			s.startAdder("app", handleFor(time.Second))
			for range 10 {
				s.overview(0, "behind")
				time.Sleep(7 * time.Second)
			}
		},
	})
}

func TestStatusOfNothingIsUnknown(t *testing.T) {
	cli{T: t}.want(console.ExitUsage, "--cassandra or --kafka", "status")
	testutil.Bubble(t, func(t *testing.T) {
		k, fake := onVirtualKafka(t)
		k.overview(3, "no session and no work")
		k.overview(3, "UNKNOWN group typo", "--group=typo")
		fake.Close()
		k.overview(3, "UNKNOWN cluster")
		c, _, _ := onVirtualCassandra(t)
		c.overview(3, "no session and no work")
		c.overview(3, "keyspace is missing", "--keyspace=typo")
	})
}

func TestStatusOutlastsAHangingGroup(t *testing.T) {
	hang := func(key kmsg.Key) func(*site) {
		return func(s *site) {
			s.startAdder("app")
			s.startAdder("other")
			s.fake.ControlKey(key.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				s.fake.KeepControl()
				return nil, nil, strings.Contains(string(r.AppendTo(nil)), "app")
			})
			began := time.Now()
			s.overview(3, "partition +ok +1 +- +in other\n.*UNKNOWN group app.*Unknown: 1")
			if took := time.Since(began); took > console.DefaultTimeout+time.Second {
				s.Errorf("the status took %v", took)
			}
		}
	}
	onEachSite(t, map[string]func(*site){"members": hang(kmsg.DescribeGroups), "offsets": hang(kmsg.OffsetFetch), "log": hang(kmsg.ListOffsets)})
}

func TestStatusOutlastsADeadBroker(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		c, fake := startKafka(t, network.DialContext, kfake.Ports(9001, 9002), kfake.ListenFn(network.Listen), kfake.SeedTopics(1, "orders"))
		s := &site{cli: c, fake: fake, log: new(transcript)}
		testutil.Must(t, fake.MoveTopicPartition("orders", 0, 0))
		groups := map[int32]string{}
		for i := 0; len(groups) < 2; i++ {
			group := fmt.Sprint("app", i)
			groups[fake.CoordinatorFor(group)] = group
		}
		for broker, group := range groups {
			s.group(group)
			testutil.Must(t, fake.MoveTopicPartition(group+"-claims", 0, broker))
			s.startAdder(group)
		}
		c.dial = func(ctx context.Context, protocol, address string) (net.Conn, error) {
			return network.DialContext(ctx, protocol, strings.Replace(address, "9002", "9003", 1))
		}
		c.overview(3, "partition +ok +1 +- +in "+groups[0]+"\n.*UNKNOWN group "+groups[1])
	})
}

func TestStatusReadsGroupsAtOnceOverASlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){"50 Workers": func(s *site) {
		var starts sync.WaitGroup
		for i := range 50 {
			starts.Go(func() { s.startAdder(fmt.Sprint("app", i), handleFor(0), stateIn("")) })
		}
		starts.Wait()
		c := s.cli
		c.dial = slowlink.New(s.T, slowlink.Config{RoundTrip: 50 * time.Millisecond}).Dialer(s.dial)
		began := time.Now()
		c.overview(0, "partition +ok +50")
		took := time.Since(began)
		s.Log("the status took", took)
		if took > 4*time.Second {
			s.Error("want at most 4s")
		}
	}})
}

func TestStatusShowsWhatACLsHideAsUnknown(t *testing.T) {
	t.Setenv("TENURE_KAFKA_PASSWORD", "secret")
	allow := func(kind kmsg.ACLResourceType, names ...string) (acls []kfake.ACL) {
		for _, name := range names {
			acls = append(acls, kfake.ACL{Resource: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationRead, Allow: true})
		}
		return acls
	}
	describe := allow(kmsg.ACLResourceTypeTopic, "app-")
	describe[0].Operation = kmsg.ACLOperationDescribe
	user := func(name, group string, topics ...string) kfake.Opt {
		return kfake.User("PLAIN", name, "secret", slices.Concat(allow(kmsg.ACLResourceTypeGroup, group), allow(kmsg.ACLResourceTypeTopic, topics...))...)
	}
	testutil.Bubble(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		c, fake := startKafka(t, network.DialContext, kfake.Ports(9001), kfake.ListenFn(network.Listen), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.User("PLAIN", "noread", "secret", describe...),
			kfake.Superuser("PLAIN", "admin", "secret"), user("team", "app", "app-"), user("nogroup", "x", "app-"), user("noslots", "app", "app-shards-orders-claims"))
		c.flags = append(c.flags, "--kafka-sasl=plain")
		shardCLI{c, func(owner string) (shard.Backend, error) {
			login := kgo.SASL(plain.Auth{User: "admin", Pass: "secret"}.AsMechanism())
			return kafka.Shards(kafka.Config{Group: "app", Owner: owner, AllowSingleReplica: true}, fake.options(login)...)
		}}.join("worker", orders, idle)
		settle()
		c.wantHealthy("--kafka-user=admin")
		c.wantHealthy("--kafka-user=team", "--group=app")
		c.overview(3, "shard +running +2.*ACLs hide topics", "--kafka-user=team")
		began := time.Now()
		c.overview(3, "UNKNOWN set orders.*grant the ACL Describe.* on group app-shards-orders", "--kafka-user=nogroup", "--group=app")
		c.overview(3, "UNKNOWN.*orders-slots", "--kafka-user=noslots", "--group=app-shards-orders")
		c.want(0, "ready", "schema", "apply", "--kafka-user=admin", "--group=app", "--slots=1")
		c.overview(3, "group app\n  describing group.*claims: fetching.*ACL Read on topic app-shards-orders-claims", "--kafka-user=noread", "--group=app")
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the refusals took %v", took)
		}
	})
}

func TestStatusShowsDeniedTablesAsUnknown(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, db := shardsOnCassandra(t)
		testutil.Must(t, db.Query(cassandra.CreateJournalTable("app")).Exec())
		c.join("worker", orders, idle)
		for _, table := range []string{cqlname.JobTable, cqlname.JournalTable, cqlname.ShardTable, cqlname.HintTable, cqlname.OwnershipTable, cqlname.SessionTable, cqlname.MetaTable} {
			settle()
			c.wantHealthy()
			fake.Inject(cqlfake.Fault{Table: table, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no SELECT permission"}})
			c.overview(3, "UNKNOWN.*no SELECT permission")
			fake.Heal()
		}
	})
}

func TestStatusOfShards(t *testing.T) {
	onBothBackends(t, func(c shardCLI) {
		m := c.join("worker", orders, func(context.Context, int, *ownership.Tenure) error { return errors.New("disk\x1b full") })
		settle()
		c.follow(c.overview(1, `FAILING shard orders/.*disk\\x1b full`), "next")
		testutil.Must(c.T, m.Close(c.Context()))
		c.follow(c.overview(1, "UNOWNED shard orders/0.*1 more.*no process runs"), "next")
		c.join("worker", orders, idle)
		settle()
		c.wantHealthy()
	})
}

func TestStatusOfJobs(t *testing.T) {
	t.Run("cassandra", inBubble(func(t *testing.T) {
		c, _, db := onVirtualCassandra(t)
		own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true})
		testutil.Must(t, err)
		testStatusOfJobs(c, own)
	}))
	for _, slots := range []int{0, 2} {
		t.Run(fmt.Sprint("kafka with slots ", slots), inBubble(func(t *testing.T) {
			c, fake := onVirtualKafka(t)
			c.want(0, "ready", "schema", "apply", "--group=app", fmt.Sprint("--slots=", slots))
			own, err := kafka.New(t.Context(), kafka.Config{Group: "app", Slots: slots, Owner: "worker", AllowSingleReplica: true}, fake.options()...)
			testutil.Must(t, err)
			testStatusOfJobs(c, own)
		}))
	}
}

func testStatusOfJobs(c cli, own ownership.Ownership) {
	defer own.Close(context.Background())
	runForAWhile := func(result error) {
		ctx, cancel := context.WithTimeout(c.Context(), 95*time.Second)
		defer cancel()
		run := func(context.Context, *ownership.Tenure, time.Time) error { return result }
		_ = schedule.Run(ctx, own, schedule.Job{Name: "-report", Schedule: schedule.Every(time.Minute), Run: run})
	}
	runForAWhile(errors.New("disk full"))
	c.follow(c.overview(1, "FAILED job -report.*disk full"), "next")
	runForAWhile(nil)
	c.wantHealthy()
	time.Sleep(3 * time.Minute)
	c.follow(c.overview(1, "OVERDUE job -report"), "next")
	c.want(0, "paused", "job", "pause", "--", "-report")
	c.follow(c.overview(1, "PAUSED.*skips the ticks"), "next")
	runForAWhile(nil)
	c.wantHealthy()
	_, err := jobstore.BackendOf(own).Store.SaveJob(c.Context(), "later", jobstore.Entry{Revision: 1, Value: `{"v":99}`})
	testutil.Must(c.T, err)
	c.overview(3, "UNKNOWN job later.*upgrade")
}

func TestDoctorChecksWorkers(t *testing.T) {
	onEachSite(t, map[string]func(*site){
		"blocked work keeps the exit status": func(s *site) {
			s.startAdder("app", withBadTimer)
			if out := s.want(0, "blocked  partition orders/0 of group app", "doctor", "--strict"); strings.Contains(out, "no problems") {
				s.Error(out)
			}
		},
		"compacted topics": func(s *site) {
			a := s.startAdder("app")
			s.want(0, "no problems found", "doctor")
			s.must(s.admin.AlterTopicConfigs(s.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("delete")}}, "app-state"))
			s.want(1, "topic app-state: cleanup.policy", "doctor")
			s.must(s.admin.CreateTopic(s.Context(), 2, 1, nil, "app-checkpoints"))
			s.want(1, "topic app-checkpoints: partitions", "doctor")
			a.stop()
			s.must(s.admin.DeleteTopic(s.Context(), "app-state"))
			s.want(1, "topic app-state is missing", "doctor", "--group=app")
		},
		"a refusal names the ACL": func(s *site) {
			s.startAdder("app")
			s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "app-state", Err: kerr.TopicAuthorizationFailed, Count: -1})
			s.want(3, "grant the ACL DescribeConfigs on that topic", "doctor")
		},
		"another failure names no ACL": func(s *site) {
			s.startAdder("app")
			s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "app-state", Err: kerr.UnknownServerError, Count: -1})
			if out := s.want(3, "reading cleanup.policy of topic app-state", "doctor"); strings.Contains(out, "grant the ACL") {
				s.Error(out)
			}
		},
	})
}

func TestStatusShowsALongLoadWithoutMovingIt(t *testing.T) {
	testutil.SkipIfShort(t)
	onBothBackends(t, func(c shardCLI) {
		var loads atomic.Int32
		load := func(ctx context.Context, _ int, _ *ownership.Tenure) (int, error) {
			loads.Add(1)
			return 0, retry.Sleep(ctx, 3*time.Minute)
		}
		backend, err := c.backend("slow")
		testutil.Must(c.T, err)
		m, err := shard.JoinStateful(c.Context(), backend, orders, shard.Lifecycle[int]{Load: load})
		testutil.Must(c.T, err)
		defer m.Close(c.Context())
		c.join("healthy", orders, idle)
		settle()
		c.overview(0, "shard +starting")
		before := loads.Load()
		time.Sleep(2 * time.Minute)
		c.follow(c.overview(1, "SLOW shard orders/.* on slow.*Load has run"), "next")
		settle()
		c.overview(0, "shard +running +2")
		if loads.Load() != before {
			c.Error("the load was repeated")
		}
	})
}

// crashHint returns what a crashed process has left about shard 0.
func crashHint(seq int, evidence string) string {
	return fmt.Sprintf(`{"v":1,"groups":[{"seq":%d,"expires":%d,%s,"shards":[[0,0]]}]}`, seq, time.Now().Add(15*time.Minute).UnixMilli(), evidence)
}

func (f fakeKafka) putCrashHint(t *testing.T, group, topic, value string) {
	o, err := kafka.NewObserver(t.Context(), kafka.Config{Group: group}, f.options()...)
	testutil.Must(t, err)
	defer o.Close(t.Context())
	h := hint.Hint{Scope: quarantine.TopicsScope([]string{topic}), Key: "crashed", Value: value, TTL: time.Hour}
	testutil.Must(t, access.Of(o).SinkControl().PutHint(t.Context(), h))
}

func TestStatusShowsACrashLoopOfAWorker(t *testing.T) {
	onEachSite(t, map[string]func(*site){"until its trial has passed": func(s *site) {
		s.startAdder("app").stop()
		s.fake.putCrashHint(s.T, "app", "orders", crashHint(100, `"crashes":3,"within":30`))
		s.overview(1, "CRASHING partition orders/0")
		s.startAdder("app")
		for range 2 { // The wait, and then the trial.
			s.follow(s.overview(1, "CRASHING partition orders/0"), "next")
			settle()
		}
		s.wantHealthy()
	}})
}

func TestStatusShowsACrashLoopOfAShard(t *testing.T) {
	testutil.SkipIfShort(t)
	test := func(c shardCLI, put func(value string)) {
		m := c.join("worker", orders, idle)
		restart := func(value string) {
			settle()
			c.wantHealthy()
			testutil.Must(c.T, m.Close(c.Context()))
			put(value)
			m = c.join("worker", orders, idle)
			time.Sleep(8 * time.Second)
		}
		restart(crashHint(100, `"crashes":1`))
		c.wantHealthy()
		restart(crashHint(200, `"crashes":2`))
		c.follow(c.overview(1, "CRASHING shard orders/0.*Problems: 1"), "next")
		restart(crashHint(300, `"crashes":3,"trials":3,"alone":true`))
		c.follow(c.overview(1, "QUARANTINED shard orders/0"), "next")
		settle()
		c.wantHealthy()
	}
	t.Run("cassandra", inBubble(func(t *testing.T) {
		c, _, db := shardsOnCassandra(t)
		test(c, func(value string) {
			testutil.Must(t, db.Query("INSERT INTO app.tenure_hints (scope, name, value) VALUES ('crashes/orders', 'crashed', ?) USING TTL 3600", value).Exec())
		})
	}))
	t.Run("kafka", inBubble(func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		test(shardsOnKafka(c, fake, "app"), func(value string) { fake.putCrashHint(t, "app-shards-orders", "app-shards-orders-slots", value) })
	}))
}

func TestRunningRetryHidesNoFailure(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := onVirtualCassandra(t)
		own, err := cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: "worker", AllowSingleReplica: true})
		testutil.Must(t, err)
		var running sync.WaitGroup
		defer running.Wait()
		defer own.Close(t.Context())
		started := make(chan struct{}, 100)
		run := func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
			started <- struct{}{}
			_ = retry.Sleep(ctx, 20*time.Second)
			return errors.New("disk full")
		}
		running.Go(func() {
			_ = schedule.Run(t.Context(), own, schedule.Job{Name: "report", Schedule: schedule.Every(5 * time.Minute), Run: run})
		})
		<-started
		time.Sleep(15 * time.Second)
		c.overview(0, `job +running +1 +- +report for 1\ds`)
		for range 10 {
			time.Sleep(9 * time.Second)
			c.overview(1, "FAILED job report.*disk full")
		}
	})
}

func TestSilentServerSuggestsALongerTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		k, _ := onVirtualKafka(t)
		c, _, _ := onVirtualCassandra(t)
		for _, c := range []cli{k, c} {
			c.dial = slowlink.New(t, slowlink.Config{RoundTrip: 10 * time.Second}).Dialer(c.dial)
			c.overview(3, "UNKNOWN cluster.*raise --timeout", "--timeout=2s")
		}
		k.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
		}
		k.overview(3, "cannot reach.*raise --timeout", "--timeout=2s")
		time.Sleep(time.Minute) // The drivers give up.
	})
}

func TestLongerTimeoutReachesASlowBroker(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := onVirtualKafka(t)
		c.dial = slowlink.New(t, slowlink.Config{RoundTrip: 5 * time.Second}).Dialer(c.dial)
		c.overview(3, "no session and no work is visible", "--timeout=5m")
		time.Sleep(time.Minute) // The link delivers what is left.
	})
}

func TestRetiredSetLeavesTheStatusAndKeepsItsTokens(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := shardsOnCassandra(t)
		c.join("worker", shard.Config{Name: "other", Size: 1}, idle)
		var last ownership.Token
		for range 2 {
			m := c.join("worker", orders, idle)
			settle()
			route, _ := m.Lookup(0)
			if route.Token <= last {
				t.Errorf("token %d follows %d", route.Token, last)
			}
			last = route.Token
			testutil.Must(t, m.Close(t.Context()))
			c.overview(1, "UNOWNED shard orders/0")
			testutil.Must(t, db.Query("DELETE FROM app.tenure_shards WHERE bucket = 'orders'").Exec())
			settle()
			c.wantHealthy()
		}
	})
}
