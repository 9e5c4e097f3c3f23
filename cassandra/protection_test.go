package cassandra

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// ownHostDialer is a user's HostDialer.
type ownHostDialer struct{ fake *cqlfake.Cluster }

func (d ownHostDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	conn, err := d.fake.DialContext(ctx, "tcp", cqldriver.Address(host))
	return &gocql.DialedHost{Conn: conn}, err
}

func (s *fixture) configure(cluster *gocql.ClusterConfig) *gocql.ClusterConfig {
	testutil.Must(s, Configure(cluster, testConfig()))
	return cluster
}

func (s *fixture) configured() *gocql.ClusterConfig { return s.configure(s.c.ClusterConfig()) }

func (s *fixture) withOwnDialer(cluster *gocql.ClusterConfig) *gocql.ClusterConfig {
	cluster.HostDialer = ownHostDialer{s.c}
	return cluster
}

// countWrites counts the requests that change data or the schema.
func (s *fixture) countWrites() *cqlfake.Injection {
	return s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile("^(INSERT|UPDATE|DELETE|BEGIN|CREATE|ALTER)"), Times: -1})
}

func errorOf[T any](_ T, err error) error { return err }

func TestUnprotectedSessionIsRefused(t *testing.T) {
	const plain, replaced = "not from Open, Connect or Configure", "set HostDialer before"
	for name, test := range map[string]struct {
		cluster func(*fixture) *gocql.ClusterConfig
		want    string
	}{
		"plain":           {func(s *fixture) *gocql.ClusterConfig { return s.c.ClusterConfig() }, plain},
		"replaced dialer": {func(s *fixture) *gocql.ClusterConfig { return s.withOwnDialer(s.configured()) }, replaced},
		"removed dialer": {func(s *fixture) *gocql.ClusterConfig {
			cluster := s.configured()
			cluster.HostDialer = nil
			return cluster
		}, replaced},
		"replaced policy": {func(s *fixture) *gocql.ClusterConfig {
			cluster := s.configured()
			cluster.PoolConfig.HostSelectionPolicy = gocql.RoundRobinHostPolicy()
			return cluster
		}, "after setting any HostSelectionPolicy"},
		"configuration that Connect has copied": {func(s *fixture) *gocql.ClusterConfig {
			cluster := s.c.ClusterConfig()
			openClient(s.T, cluster, testConfig())
			return cluster
		}, plain},
		"replaced dialer in the copy of a configuration in use": {func(s *fixture) *gocql.ClusterConfig {
			cluster := s.configured()
			createSession(s.T, cluster)
			return s.withOwnDialer(new(*cluster))
		}, replaced},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				ctx, cfg := s.Context(), testConfig()
				s.succeed(CreateSchema(ctx, s.session, cfg))
				db := createSession(s.T, test.cluster(s.fixture))
				for _, node := range s.c.Nodes() { // The other sessions dial again.
					node.Stop()
					node.Start()
					time.Sleep(time.Minute)
				}

				writes := s.countWrites()
				withFile := cfg
				withFile.SessionFile = filepath.Join(s.TempDir(), "sessions")
				for function, err := range map[string]error{
					"New":             errorOf(New(ctx, db, cfg)),
					"NewStore":        errorOf(NewStore(db, cfg)),
					"Shards":          errorOf(Shards(ctx, db, cfg)),
					"CreateSchema":    CreateSchema(ctx, db, cfg),
					"EndSessions":     errorOf(EndSessions(ctx, db, withFile)),
					"NewFence":        errorOf(NewFence(ctx, db, s.f.cfg)),
					"CheckFence":      errorOf(checkFence(ctx, db, s.f.cfg)),
					"NewJournal":      errorOf(NewJournal(ctx, db, cfg.JournalConfig("b"))),
					"NewJournalAdmin": errorOf(NewJournalAdmin(ctx, db, cfg.JournalConfig())),
				} {
					if err == nil {
						s.Fatalf("%s accepts the session", function)
					}
					wantFaults(s.T, err, "cassandra.Configure", test.want)
				}
				report, err := Check(ctx, db, cfg)
				s.succeed(err)
				if err := report.Err(); err == nil || !strings.Contains(err.Error(), test.want) {
					s.Errorf("Check reports %v", err)
				}
				if writes.Hits() > 0 {
					s.Errorf("%d writes were sent", writes.Hits())
				}
			})
		})
	}
}

func TestConfiguredSessionWrites(t *testing.T) {
	for name, open := range map[string]func(*fixture) *gocql.Session{
		"Configure": func(s *fixture) *gocql.Session { return createSession(s.T, s.configured()) },
		"own dialer before Configure": func(s *fixture) *gocql.Session {
			return createSession(s.T, s.configure(s.withOwnDialer(s.c.ClusterConfig())))
		},
		"Configure twice": func(s *fixture) *gocql.Session { return createSession(s.T, s.configure(s.configured())) },
		"Configure again after the dialer": func(s *fixture) *gocql.Session {
			return createSession(s.T, s.configure(s.withOwnDialer(s.configured())))
		},
		"Open after Configure": func(s *fixture) *gocql.Session { return openClient(s.T, s.configured(), testConfig()).Session() },
		"copy":                 func(s *fixture) *gocql.Session { return createSession(s.T, new(*s.configured())) },
		"after a closed session": func(s *fixture) *gocql.Session {
			cluster := s.configured()
			createSession(s.T, cluster).Close()
			return createSession(s.T, cluster)
		},
		"beside an open session": func(s *fixture) *gocql.Session {
			cluster := s.configured()
			createSession(s.T, cluster)
			return createSession(s.T, cluster)
		},
		"after a failed attempt": func(s *fixture) *gocql.Session {
			cluster := s.configured()
			s.c.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer})
			if _, err := cluster.CreateSession(); err == nil {
				s.Fatal("the first attempt has succeeded")
			}
			s.c.Heal()
			return createSession(s.T, cluster)
		},
		"dialer replaced for a later session": func(s *fixture) *gocql.Session {
			cluster := s.configured()
			first := createSession(s.T, cluster)
			createSession(s.T, s.withOwnDialer(cluster))
			return first
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, nil, func(s *fixture) {
				db := open(s)
				s.succeed(CreateSchema(s.Context(), db, testConfig()))
				var err error
				s.f, err = NewFence(s.Context(), db, s.f.cfg)
				testutil.Must(s, err)
				s.w = s.takeOver(2)
				s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
			})
		})
	}
}

func TestClosedSessionIsReportedAsClosed(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.session.Close()
		if _, err := NewFence(s.Context(), s.session, s.f.cfg); !errors.Is(err, gocql.ErrSessionClosed) {
			s.Errorf("got %v", err)
		}
	})
}

func TestPlainSessionOnlyReads(t *testing.T) {
	withSchema(t, func(s *fixture) {
		ctx := s.Context()
		owner := openClient(s.T, s.c.ClusterConfig(), testConfig())
		tenure, err := owner.Acquire(ctx, "lock")
		testutil.Must(s, err)
		db := createSession(s.T, s.c.ClusterConfig())
		cfg, err := storedConfig(ctx, db, Config{Keyspace: "app"})
		testutil.Must(s, err)

		observer, err := NewObserver(ctx, db, cfg)
		testutil.Must(s, err)
		defer observer.Close(ctx)
		if holder, err := observer.Holder(ctx, "lock"); err != nil || holder.Token != tenure.Token() {
			s.Errorf("the holder is %v, %v", holder, err)
		}
		router, err := Shards(ctx, db, cfg)
		testutil.Must(s, err)
		s.succeed(errorOf(shard.Sets(ctx, router)))

		job := schedule.Job{Name: "job", Schedule: schedule.Every(time.Second), Run: func(context.Context, *ownership.Tenure, time.Time) error { return nil }}
		_ = schedule.Run(s.timeout(5*time.Second), owner, job)
		wantFaults(s.T, schedule.Pause(s.timeout(time.Minute), observer, "job"), "cassandra.Configure")
	})
}
