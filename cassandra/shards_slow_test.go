package cassandra

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

// meteredLink is a Dialer that counts the bytes of the responses, and can drop all requests.
type meteredLink struct {
	*cqlfake.Cluster
	received atomic.Int64
	cut      atomic.Bool
}

func (l *meteredLink) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := l.Cluster.DialContext(ctx, network, address)
	return meteredConn{conn, l}, err
}

type meteredConn struct {
	net.Conn
	link *meteredLink
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.link.received.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(p []byte) (int, error) {
	if c.link.cut.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (s *fixture) meteredSession() (*gocql.Session, *meteredLink) {
	link := &meteredLink{Cluster: s.c}
	cluster := s.c.ClusterConfig()
	cluster.Dialer = link
	testutil.Must(s, Configure(cluster, testConfig()))
	return createSession(s.T, cluster), link
}

func TestShardsLeaveAMemberThatIsCutOffFromCassandra(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, request := range map[string]func(context.Context, *JournalWriter) error{
		"write": func(ctx context.Context, w *JournalWriter) error {
			_, err := w.Write(ctx, CQL("UPDATE app.b SET v = ? WHERE k = ?", 1, "k"))
			return err
		},
		"read": func(ctx context.Context, w *JournalWriter) error {
			return w.Query(ctx, "SELECT v FROM app.b WHERE k = 'k'").Exec()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				sets := memory.NewStore(memory.StoreOptions{})
				_, link := s.serveRequests(sets, "a", request)
				b, _ := s.serveRequests(sets, "b", request)
				time.Sleep(20 * time.Second)
				link.cut.Store(true)
				defer link.cut.Store(false)
				// The second wait covers the shard that a gets back, and whose takeover hangs.
				for _, wait := range []time.Duration{35 * time.Second, time.Minute} {
					time.Sleep(wait)
					for n, status := range b.Statuses() {
						if status.Owner != b.Owner() || status.State != shard.Running {
							s.Errorf("after another %v, shard %d is %v on %v", wait, n, status, status.Owner)
						}
					}
				}
			})
		})
	}
}

// serveRequests starts a member that gets two requests a second.
func (s journalFixture) serveRequests(sets *memory.Store, name string, request func(context.Context, *JournalWriter) error) (*shard.Member, *meteredLink) {
	db, link := s.meteredSession()
	journal, err := NewJournal(s.Context(), db, JournalConfig{Keyspace: "app", Tables: []string{"b"}})
	testutil.Must(s, err)
	backend, err := memory.Shards(sets.Client(name), name)
	testutil.Must(s, err)
	m, err := shard.JoinStateful(s.Context(), backend, shard.Config{Name: "set", Size: 8}, shard.Lifecycle[*JournalWriter]{
		Load: func(ctx context.Context, _ int, t *ownership.Tenure) (*JournalWriter, error) {
			return journal.TakeOver(ctx, t, t.Resource())
		},
	})
	testutil.Must(s, err)
	var requests sync.WaitGroup
	s.Cleanup(requests.Wait)
	s.Cleanup(func() { _ = m.Close(context.Background()) })
	requests.Go(func() {
		for i := 0; retry.Sleep(s.Context(), time.Second/2) == nil; i++ {
			requests.Go(func() { _ = m.DoKey(s.Context(), fmt.Sprint(i), request) })
		}
	})
	return m.Member, link
}

// One of four members is replaced every 8 s. A member that exits cleanly leaves empty hints for a minute, and the evidence of a crash
// stays for up to 20 minutes. With TENURE_SIZE=full, which has 64 shards and lasts 26 minutes, the responses stayed at 1.5 to 1.7 MB in
// each 2 minutes.
func TestDepartedMembersDoNotGrowTheResponses(t *testing.T) {
	testutil.SkipIfShort(t)
	periods := 3
	if testutil.Full() {
		periods = 13
	}
	withSchema(t, func(s *fixture) {
		s.c.Heal()
		db, link := s.meteredSession()
		var members []*shard.Member
		var sizes []int64
		for period := range periods {
			for i := range 15 {
				next := time.After(8 * time.Second)
				backend, err := Shards(s.Context(), db, Config{Keyspace: "app", Owner: fmt.Sprintf("pod-%02d-%02d", period, i)})
				testutil.Must(s, err)
				m, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: 64}, func(context.Context, int, *ownership.Tenure) error { return nil })
				testutil.Must(s, err)
				defer m.Close(s.Context())
				if members = append(members, m); len(members) > 4 {
					testutil.Must(s, errors.Join(members[0].Drain(s.Context()), members[0].Close(s.Context())))
					members = members[1:]
				}
				<-next
			}
			sizes = append(sizes, link.received.Swap(0)/1000)
		}
		testutil.Figure(s, "kB of responses in each 2 minutes: %v", sizes)
		for _, scope := range []string{"crashes/set", "restarts/set"} {
			if rows := db.Query("SELECT name FROM app.tenure_hints WHERE scope = ?", scope).Iter().NumRows(); rows > 4+9 {
				s.Errorf("%s has %d rows, want only those of the members and of the last minute", scope, rows)
			}
		}
		if slices.Max(sizes) > sizes[1]*5/4 {
			s.Error("the responses keep growing")
		}
	})
}
