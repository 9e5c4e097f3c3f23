package cassandra

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// linkDialer is a gocql.Dialer whose connections pass a slowlink.Link.
type linkDialer slowlink.Dial

func (d linkDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	remote, err := net.ResolveTCPAddr(network, address)
	if err != nil {
		return nil, err
	}
	conn, err := d(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return addressedConn{conn, remote}, nil
}

// addressedConn has the TCP address that gocql expects.
type addressedConn struct {
	net.Conn
	remote net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.remote }

// behindLink returns the configuration of a client that reaches the nodes through a new link.
func (s *fixture) behindLink(cfg slowlink.Config) (*gocql.ClusterConfig, *slowlink.Link) {
	link := slowlink.New(s.T, cfg)
	cluster := s.c.ClusterConfig()
	cluster.Dialer = linkDialer(link.Dialer(s.c.DialContext))
	cluster.Logger = log.New(io.Discard, "", 0)
	return cluster, link
}

// isPartOfStart leaves out the background comparison of the nodes' speeds, which a long round trip sets off.
func isPartOfStart(r cqlfake.Request) bool {
	return r.Statements[0].Text != "SELECT key FROM system.local"
}

// The fake's table ids contain no time, so each start also checks that all nodes have opened its tables.
// The requests include those of gocql, which connects and reads the keyspace's metadata for each session.
func TestStartTakesAtMostFourTimesTheDriversConnect(t *testing.T) {
	testutil.SkipIfShort(t)
	journal := func(ctx context.Context, db *Client) error {
		_, err := db.Journal(ctx, "a", "b")
		return err
	}
	for name, c := range map[string]struct {
		keyspace    string
		start       func(context.Context, *Client) error
		maxRequests int
	}{
		"Open":                    {"", func(context.Context, *Client) error { return nil }, 38},
		"Journal":                 {"", journal, 95},
		"Journal with a keyspace": {"app", journal, 115},
		"Fence": {"", func(ctx context.Context, db *Client) error {
			_, err := db.Fence(ctx, "shelf")
			return err
		}, 80},
		"Shards": {"", func(ctx context.Context, db *Client) error {
			_, err := Shards(ctx, db.Session(), testConfig())
			return err
		}, 60},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				first := openClient(s.T, s.c.ClusterConfig(), testConfig())
				s.succeed(c.start(s.Context(), first))
				cluster, _ := s.behindLink(slowlink.Config{RoundTrip: 80 * time.Millisecond})
				cluster.Keyspace = c.keyspace
				began := time.Now()
				plain, err := cluster.CreateSession()
				testutil.Must(s, err)
				defer plain.Close()
				baseline := time.Since(began)
				time.Sleep(time.Second)

				requests := s.c.Inject(cqlfake.Fault{Kind: cqlfake.Statements | cqlfake.KindPrepare, If: isPartOfStart, Times: -1})
				began = time.Now()
				s.succeed(c.start(s.Context(), openClient(s.T, cluster, testConfig())))
				took := time.Since(began)
				testutil.Figure(s, "%s takes %v and %d requests, and gocql connects in %v", name, took, requests.Hits(), baseline)
				if took > 4*baseline || requests.Hits() > c.maxRequests {
					s.Errorf("the start took %v and %d requests; want at most %v and %d", took, requests.Hits(), 4*baseline, c.maxRequests)
				}
			})
		})
	}
}

func TestStartReadsNoRowsOfTheApplication(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		reads := s.c.Inject(cqlfake.Fault{Table: "app.b", Times: -1})
		j, err := openClient(s.T, s.c.ClusterConfig(), testConfig()).Journal(s.Context(), "b")
		testutil.Must(s, err)
		if reads.Hits() > 0 {
			s.Errorf("the start made %d requests to the table", reads.Hits())
		}
		_, err = j.Check(s.Context())
		if err != nil || reads.Hits() == 0 {
			s.Errorf("Check made %d requests to the table: %v", reads.Hits(), err)
		}
	})
}

func TestStartReportsTheFindingsOfEveryKeyspaceOnce(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, "CREATE KEYSPACE other WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
		execute(s.T, s.session, "CREATE TABLE other.c (k text PRIMARY KEY) WITH gc_grace_seconds = 60")
		execute(s.T, s.session, "CREATE TABLE other.d (k text PRIMARY KEY)")
		var warnings warningTexts
		_, err := NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"b", "other.c", "other.d"}, Hooks: ownership.Hooks{&warnings}})
		testutil.Must(s, err)
		for _, want := range []string{"keyspace other: it has one replica", "table other.c: gc_grace_seconds is 60"} {
			if len(warnings.containing(want)) != 1 {
				s.Errorf("the warnings are %q; want %q once", warnings.containing(""), want)
			}
		}
	})
}

func TestStartObeysTheGuardrailForIN(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		var refused atomic.Bool
		hasLongList := func(r cqlfake.Request) bool {
			statement := r.Statements[0]
			long := strings.HasSuffix(statement.Text, "table_name IN ?") && statement.Values[1].Bytes[3] > 2 // A list starts with its length.
			refused.CompareAndSwap(false, long)
			return long
		}
		guardrail := &cqlfake.Error{Code: cqlfake.CodeInvalid, Message: "Guardrail in_select_cartesian_product violated"}
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, If: hasLongList, Times: -1, Err: guardrail})
		_, err := openClient(s.T, s.c.ClusterConfig(), testConfig()).Journal(s.Context(), "a", "b")
		if err != nil || !refused.Load() {
			s.Errorf("the guardrail has refused a read: %t; the start returned %v", refused.Load(), err)
		}
	})
}

func TestCheckBoundsItsSampleInBytes(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct{ rows, size int }{{1000, 10}, {100, 100_000}, {10, 1 << 20}} {
		withJournal(t, func(s journalFixture) {
			execute(s.T, s.session, "CREATE TABLE app.large (p int, c int, pair tuple<int, int>, v blob, PRIMARY KEY (p, c))")
			future := time.Now().Add(time.Hour).UnixMicro()
			for i := range c.rows {
				insert := fmt.Sprintf("INSERT INTO app.large (p, c, pair, v) VALUES (?, 0, (1, 2), ?) USING TIMESTAMP %d", future)
				testutil.Must(s, s.session.Query(insert, i, make([]byte, c.size)).Exec())
			}
			cluster, link := s.behindLink(slowlink.Config{RoundTrip: time.Millisecond})
			j, err := openClient(s.T, cluster, testConfig()).Journal(s.Context(), "large")
			testutil.Must(s, err)
			before := link.Received()
			report, err := j.Check(s.Context())
			testutil.Must(s, err)
			if !strings.Contains(report.String(), "timestamp in the future") || len(report.Unchecked) > 0 {
				s.Errorf("the report on rows of %d bytes is: %v", c.size, report)
			}
			if read := link.Received() - before; read > 5<<20 {
				s.Errorf("Check read %d bytes from rows of %d bytes", read, c.size)
			}
		})
	}
}
