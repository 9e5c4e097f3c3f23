package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

// newTable returns one in a new database.
func (s *site) newTable() numberSink {
	_, _, db := onVirtualCassandra(s.T, "--journal")
	testutil.Must(s.T, db.Query("CREATE TABLE app.numbers (id uuid PRIMARY KEY, n int)").Exec())
	return numberSink{cli: s.cli, db: db}
}

// storeNumbers runs a sink until it has stored the site's input.
func (s *site) storeNumbers() numberSink {
	table := s.newTable()
	stop := s.startSink(table, 0)
	stop()
	return table
}

func (s *site) startSink(table numberSink, floor ownership.Token) (stop func()) {
	return s.startSinkIn("app", table, floor)
}

func (s *site) startSinkIn(group string, table numberSink, floor ownership.Token) (stop func()) {
	cfg := sink.Config{Kafka: s.group(group), Client: s.fake.options(), Session: table.db}
	cfg.Kafka.TokenFloor = floor
	cfg.Journal = cassandra.JournalConfig{Keyspace: "app", Tables: []string{"numbers"}}
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := sink.Run(ctx, cfg, insertNumber); err != nil {
			s.Error(err)
		}
	})
	s.Cleanup(running.Wait)
	settle()
	return func() {
		cancel()
		running.Wait()
	}
}

func insertNumber(r *kgo.Record) ([]cassandra.Statement, error) {
	n, err := strconv.Atoi(string(r.Value))
	return []cassandra.Statement{cassandra.CQL("INSERT INTO numbers (id, n) VALUES (?, ?)", gocql.MustRandomUUID(), n)}, err
}

func TestPrintedCommandRepairsASinkExactly(t *testing.T) {
	onEachSite(t, map[string]func(*site){
		"move that keeps the offsets": func(s *site) {
			table := s.storeNumbers()
			s.send("orders", "8")
			west := s.mirror("orders")
			s.translate(west, "orders", 3)
			west.startSink(table, 0)
			west.obey(west.blocked("app", "has moved from another cluster"))
			table.awaitStored(1, 2, 4, 8)
		},
		"bad record": func(s *site) {
			table := s.storeNumbers()
			s.send("orders", "bad 8")
			s.startSink(table, 0)
			s.obey(printedCommand.FindString(s.want(0, "fix the cause, or drop the record", "status", "sink", "app")))
			table.awaitStored(1, 2, 4, 8)
		},
		"pause": func(s *site) {
			table := s.storeNumbers()
			s.startSink(table, 0)
			s.obey("tenure sink pause app orders")
			s.send("orders", "8")
			s.obey(printedCommand.FindString(s.want(0, "paused", "status", "sink", "app")))
			table.awaitStored(1, 2, 4, 8)
		},
	})
}

func TestSinkWithoutAnExactRemedyHasNoCommand(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"move": func(s *site) {
			table := s.storeNumbers()
			s.send("orders", "8")
			west := s.mirror("orders")
			s.translate(west, "orders", 2)
			west.startSink(table, 0)()
			west.startSink(table, 0)
			west.wantNoCommand("app", "translated offset is 2, and accepting it can repeat records")
			west.obey("tenure sink accept app orders")
			table.awaitStored(1, 2, 4, 4, 8)
		},
		"move without a position": func(s *site) {
			s.storeNumbers()
			west := s.mirror("orders")
			s.translate(west, "orders", 2)
			west.storeNumbers().awaitStored(4)
			if !strings.Contains(west.log.String(), "may repeat output") {
				s.Errorf("a sink without a position must warn of a translated offset:\n%s", west.log)
			}
		},
		"wrong cluster": func(s *site) {
			table := s.storeNumbers()
			staging := newSite(s.T, "staging")
			staging.send("orders", "100")
			stop := staging.startSink(table, 0)
			staging.wantNoCommand("app", "correct the brokers' addresses")
			stop()
			s.send("orders", "8")
			s.startSink(table, 0)()
			named := regexp.MustCompile(`it has accepted token (\d+);.*another lock, cluster or claims topic, set the backend's TokenFloor`).FindStringSubmatch(s.log.String())
			if named == nil {
				s.Fatalf("the log names no TokenFloor:\n%s", s.log)
			}
			accepted, _ := strconv.ParseInt(named[1], 10, 64)
			s.startSink(table, ownership.Token(accepted+1))
			table.awaitStored(1, 2, 4, 8)
		},
		"expired records": func(s *site) {
			table := s.storeNumbers()
			s.send("orders", "5 8")
			s.expire(4)
			s.startSink(table, 0)
			s.wantNoCommand("app", "loses only those")
			s.obey("tenure sink accept app orders")
			table.awaitStored(1, 2, 4, 8)
		},
		"recreated topic": func(s *site) {
			table := s.storeNumbers()
			s.recreateInput()
			s.send("orders", "8")
			s.startSink(table, 0)
			s.wantNoCommand("app", "applies all of the new topic")
			s.obey("tenure sink accept app orders")
			table.awaitStored(1, 2, 4, 8)
		},
		"missing position and a seek": func(s *site) {
			s.storeNumbers()
			s.send("orders", "8")
			empty := s.newTable()
			s.startSink(empty, 0)
			s.wantNoCommand("app", "a seek to the start applies all records that Kafka still has")
			s.want(1, "BLOCKED partition orders/0", "status")
			s.want(0, "the records from offset 0 on will be applied, even if the database has them", "sink", "seek", "app", "orders", "--start", "--yes")
			empty.awaitStored(1, 2, 4, 8)
			settle()
			s.want(0, "No problems found", "status")
		},
		"missing position and a former group": func(s *site) {
			restored := s.storeNumbers()
			s.send("orders", "8")
			s.startSinkIn("renamed", s.newTable(), 0)()
			s.startSinkIn("renamed", restored, 0)
			advice := `has committed one; the database has offset 3 for group "app"`
			s.want(0, advice, "status", "sink", "renamed")
			s.want(0, advice, "sink", "seek", "renamed", "orders/0", "--offset", "3", "--yes")
			restored.awaitStored(1, 2, 4, 8)
		},
		"missing position and an accept": func(s *site) {
			s.storeNumbers()
			s.send("orders", "8")
			empty := s.newTable()
			s.startSink(empty, 0)
			s.want(0, "accepting offset 3 repeats none before it, but loses those that the database lacks", "sink", "accept", "app", "orders", "--yes")
			empty.awaitStored(8)
		},
		"added partitions": func(s *site) {
			table := s.storeNumbers()
			s.must(s.admin.UpdatePartitions(s.Context(), 2, "orders"))
			s.startSink(table, 0)
			s.wantNoCommand("app", "lose their state")
		},
	})
}

func TestStatusShowsADisagreementThatRecurs(t *testing.T) {
	testutil.SkipIfShort(t)
	onEachSite(t, map[string]func(*site){
		"two databases": func(s *site) {
			production := s.storeNumbers()
			staging := s.newTable()
			stop := s.startSink(staging, 0)
			s.obey("tenure sink seek app orders --start")
			staging.awaitStored(1, 2, 4)
			for turn := range sinkctl.RecurringCount {
				s.want(0, "No problems found", "status")
				stop()
				stop = s.startSink(staging, 0)
				s.send("orders", "16")
				settle()
				stop()
				stop = s.startSink(production, 0)
				s.want(0, fmt.Sprintf("of orders/0 after a sink had committed offset %d", turn+4), "status", "sink", "app")
			}
			s.want(1, "DISAGREES partition orders/0", "status")
			s.want(1, "two deployments share the Group but not the database", "status")
			time.Sleep(sinkctl.RecurringFor)
			s.want(0, "No problems found", "status")
		},
		"renamed group": func(s *site) {
			s.storeNumbers()
			s.want(1, "if the work was renamed or retired, do not start it", "status")
		},
	})
}
