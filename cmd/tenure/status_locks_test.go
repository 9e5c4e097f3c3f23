package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/overview"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// lockCLI is a cli whose backend has a service with locks.
type lockCLI struct {
	cli
	open func(owner string) (ownership.Ownership, error)
}

func locksOnCassandra(t *testing.T) (lockCLI, *cqlfake.Cluster, *gocql.Session) {
	c, fake, db := onVirtualCassandra(t)
	return lockCLI{c, func(owner string) (ownership.Ownership, error) {
		return cassandra.New(t.Context(), db, cassandra.Config{Keyspace: "app", Owner: owner, AllowSingleReplica: true})
	}}, fake, db
}

func locksOnKafka(c cli, fake fakeKafka, group string, slots int) lockCLI {
	c.want(0, "ready", "schema", "apply", "--group="+group, fmt.Sprint("--slots=", slots))
	return lockCLI{c, func(owner string) (ownership.Ownership, error) {
		return kafka.New(c.Context(), kafka.Config{Group: group, Slots: slots, Owner: owner, AllowSingleReplica: true}, fake.options()...)
	}}
}

// inModes runs a test on Cassandra, and on Kafka with each number of slots. Without slots, that is the queue mode.
func inModes(t *testing.T, slotCounts []int, test func(lockCLI)) {
	t.Run("cassandra", inBubble(func(t *testing.T) {
		c, _, _ := locksOnCassandra(t)
		test(c)
	}))
	for _, slots := range slotCounts {
		t.Run(fmt.Sprint("kafka with slots ", slots), inBubble(func(t *testing.T) {
			c, fake := onVirtualKafka(t)
			test(locksOnKafka(c, fake, "app", slots))
		}))
	}
}

// hold starts a process that holds the named locks.
func (c lockCLI) hold(owner string, names ...string) ownership.Ownership {
	own, err := c.open(owner)
	testutil.Must(c.T, err)
	c.Cleanup(func() { own.Close(context.Background()) })
	var acquisitions sync.WaitGroup
	for _, name := range names {
		acquisitions.Go(func() {
			if _, err := own.Acquire(c.Context(), name); err != nil {
				c.Error(err)
			}
		})
	}
	acquisitions.Wait()
	return own
}

// heldLocks returns the locks in the JSON of a bare status.
func (c cli) heldLocks() (locks []overview.Lock) {
	for line := range strings.Lines(c.overview(0, "", "--json")) {
		var row overview.Row
		testutil.Must(c.T, json.Unmarshal([]byte(line), &row))
		locks = append(locks, row.Locks...)
	}
	return locks
}

func orderNames(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprint("order-", i))
	}
	return names
}

func TestStatusNamesTheLeaderAndClaimsNoHealthForIt(t *testing.T) {
	inModes(t, []int{0, 2}, func(c lockCLI) {
		first := c.hold("web-1", "leader")
		c.overview(0, `HELD +OWNER +TOKEN +SINCE.*\nleader +web-1 +\d+ +2\S+[ a-z]*\nHolding a lock does not show that its work succeeds.\n\nNo problems`)
		testutil.Must(c.T, first.Close(c.Context()))
		c.hold("web-2", "leader")
		c.overview(0, `\nleader +web-2 `)
		c.overview(0, `"locks":\[{"name":"leader","owner":"web-2#\w+","token":\d+,"since":"2[^"]+"}\]`, "--json")
	})
}

func TestLockIsHeldSinceItsGrantAndNotSinceItsRequest(t *testing.T) {
	inModes(t, []int{0, 2}, func(c lockCLI) {
		own := c.hold("web-1")
		first, err := own.Acquire(c.Context(), "job")
		testutil.Must(c.T, err)
		time.AfterFunc(20*time.Second, func() { first.Release(c.Context()) })
		second, err := own.Acquire(c.Context(), "job")
		testutil.Must(c.T, err)
		defer second.Release(c.Context())
		granted := time.Now()
		time.Sleep(20 * time.Second)
		for command, since := range map[string]time.Time{"holder": c.queue("job").Since, "status": c.heldLocks()[0].Since} {
			if since.Sub(granted).Abs() > time.Second {
				c.Errorf("%s: held since %v, want %v", command, since, granted)
			}
		}
	})
}

func TestStatusOmitsAReleasedLock(t *testing.T) {
	inModes(t, []int{0, 2}, func(c lockCLI) {
		tenure, err := c.hold("web-1").Acquire(c.Context(), "order-1")
		testutil.Must(c.T, err)
		testutil.Must(c.T, tenure.Release(c.Context()))
		settle()
		c.overview(0, `running +1 +- +app\n\nNo problems found`)
	})
}

func TestManyLocksFitOneScreenAndHideNoLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	const count = 1100 // That exceeds a page on Cassandra, and a shared scan on Kafka.
	inModes(t, []int{0, 2}, func(c lockCLI) {
		c.hold("web-1", append(orderNames(count), "s3-export-leader")...)
		out := c.overview(0, fmt.Sprintf(`\ns3-export-leader +web-1 .*\norder-8 +web-1 .*Locks not shown: %d\.`, count+1-10))
		if lines := strings.Count(out, "\n"); lines > 20 {
			c.Errorf("the output has %d lines", lines)
		}
		listed := c.follow(out, "List all with")
		if got := strings.Count(listed, "web-1"); got != count+1 {
			c.Errorf("the command lists %d locks", got)
		}
		if got := len(c.heldLocks()); got != count+1 {
			c.Errorf("the JSON has %d locks", got)
		}
	})
}

func TestLockNamesAndOwnersAreSafeForATerminal(t *testing.T) {
	inModes(t, []int{0, 2}, func(c lockCLI) {
		long := "start" + strings.Repeat("\u202e", 160) + "end"
		c.hold("web\x1b[2J", "a\nb\x1b]0;", long)
		out := c.overview(0, `\na\\nb\\x1b]0; +web\\x1b\[2J .*\nstart\S+\.\.\.\S+end +web`)
		if strings.ContainsAny(out, "\x1b\u202e") || len(out) > 600 {
			c.Errorf("the output is %q", out)
		}
		if locks := c.heldLocks(); len(locks) != 2 || locks[1].Name != long {
			c.Errorf("the JSON has %+v", locks)
		}
	})
}

func TestStatusNamesTheHolderOfARunButNoPartitionOrShard(t *testing.T) {
	onEachSite(t, map[string]func(*site){"kafka": func(s *site) {
		s.startAdder("app")
		shardsOnKafka(s.cli, s.fake, "").join("worker", orders, idle)
		locksOnKafka(s.cli, s.fake, kafkaname.Run("", "backup"), 1).hold("cron-1", "backup")
		settle()
		if locks := s.heldLocks(); len(locks) != 1 {
			s.Errorf("the JSON has %+v", locks)
		}
		s.overview(0, `\nbackup +cron-1 +\d+ +2\S+ +tenure-run-backup-`)
	}})
}

func TestSearchForLocksStopsAtTheTimeoutAndIsNoFailure(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, _ := locksOnCassandra(t)
		c.hold("web-1", orderNames(1100)...)
		for page, want := range map[int]string{1: "Locks may be missing", 2: "Locks not shown: at least 990"} {
			fake.Inject(cqlfake.Fault{Table: cqlname.OwnershipTable, Nth: page, Times: -1, Delay: time.Minute})
			began := time.Now()
			out := c.overview(0, want, "--timeout=3s")
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("the status took %v", took)
			}
			c.overview(0, `"locks_incomplete":true`, "--json", "--timeout=3s")
			fake.Heal()
			c.follow(out, "List all with")
		}
		time.Sleep(time.Minute) // The delayed requests end.
	})
}

func TestManyOwnersCostFewRoundTrips(t *testing.T) {
	testutil.SkipIfShort(t)
	const owners, roundTrip = 40, 50 * time.Millisecond
	testutil.Bubble(t, func(t *testing.T) {
		c, fake, _ := locksOnCassandra(t)
		fake.Inject(cqlfake.Fault{Times: -1, Delay: roundTrip})
		timeStatus := func(want string) time.Duration {
			began := time.Now()
			c.overview(0, want)
			return time.Since(began)
		}
		c.hold("web", "leader")
		one := timeStatus("leader")
		for i, name := range orderNames(owners) {
			c.hold(fmt.Sprint("web-", i), name)
		}
		if many := timeStatus("Locks not shown: 31"); many > one+2*roundTrip {
			c.Errorf("the status took %v with one owner, and %v with %d more", one, many, owners)
		}
	})
}

func TestJournalOfAStoppedServiceIsNoRunningWork(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _, db := locksOnCassandra(t)
		testutil.Must(t, db.Query(cassandra.CreateJournalTable("app")).Exec())
		testutil.Must(t, db.Query("CREATE TABLE app.reports (name text PRIMARY KEY)").Exec())
		cfg := cassandra.Config{Keyspace: "app", AllowSingleReplica: true}
		journal, err := cassandra.NewJournal(t.Context(), db, cfg.JournalConfig("reports"))
		testutil.Must(t, err)
		own := c.hold("web-1")
		tenure, err := own.Acquire(t.Context(), "leader")
		testutil.Must(t, err)
		_, err = journal.TakeOver(t.Context(), tenure, "leader")
		testutil.Must(t, err)
		c.overview(0, "journal +ok.*\nleader +web-1")
		testutil.Must(t, own.Close(t.Context()))
		c.overview(3, "journal +ok.*no session and no work")
	})
}

func TestStoppedLeaderIsNotHealthy(t *testing.T) {
	inModes(t, []int{0}, func(c lockCLI) {
		testutil.Must(c.T, c.hold("web-1", "leader").Close(c.Context()))
		c.overview(3, "idle.*no session and no work")
	})
}

// A process on Cassandra opens its session at its first request for a lock, and one on Kafka at its start.
func TestServiceWithoutARequestIsNotToldThatNoProcessRuns(t *testing.T) {
	inModes(t, []int{0, 2}, func(c lockCLI) {
		own := c.hold("web-1")
		settle()
		if _, onKafka := own.(*kafka.Ownership); onKafka {
			c.overview(0, "group +running")
			return
		}
		out := c.overview(3, "no process has a session.*no session and no work.*first request for a lock")
		if strings.Contains(out, "no process runs") {
			c.Error(out)
		}
	})
}
