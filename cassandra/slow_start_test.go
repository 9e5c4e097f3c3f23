package cassandra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// startingService has three nodes that require a login, and the driver's default settings.
type startingService struct {
	*testing.T
	fake     *cqlfake.Cluster
	cluster  *gocql.ClusterConfig
	cfg      Config
	warnings warningTexts

	db      *Client
	fence   *Fence
	journal *Journal
}

func withStartingService(t *testing.T, test func(*startingService)) {
	testutil.Bubble(t, func(t *testing.T) {
		s := &startingService{T: t, cfg: testConfig()}
		s.fake = cqlfake.Start(t, cqlfake.Options{Nodes: 3, Users: map[string]string{"service": "secret"}})
		s.cluster = s.fake.ClusterConfig()
		s.cluster.Authenticator = gocql.PasswordAuthenticator{Username: "service", Password: "secret"}
		s.cluster.Logger = log.New(io.Discard, "", 0)
		s.cluster.Events.DisableSchemaEvents = true // gocql would wait for a mutex, which stops virtual time.
		s.cfg.Hooks = ownership.Hooks{&s.warnings}
		test(s)
	})
}

func (s *startingService) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	s.Cleanup(cancel)
	return ctx
}

// start makes every call with which a service can start. It creates what is missing.
func (s *startingService) start() {
	s.Helper()
	ctx := s.Context()
	s.db = openClient(s.T, s.cluster, s.cfg)
	shelf := strings.Replace(shelfTable, "TABLE", "TABLE IF NOT EXISTS", 1)
	testutil.Must(s, s.db.ChangeSchema(ctx, shelf, AddColumns("app", "shelf"), "CREATE TABLE IF NOT EXISTS app.blobs (k text PRIMARY KEY, v blob)"))
	var err error
	s.fence, err = s.db.Fence(ctx, "shelf")
	testutil.Must(s, err)
	s.journal, err = s.db.Journal(ctx, "blobs")
	testutil.Must(s, err)
	_, err = Shards(ctx, s.db.Session(), s.cfg)
	testutil.Must(s, err)
	observer, err := NewObserver(ctx, s.db.Session(), s.cfg)
	testutil.Must(s, err)
	defer observer.Close(ctx)
	for _, err := range observer.Members(ctx) {
		testutil.Must(s, err)
	}
}

func (s *startingService) startAndStop() {
	s.start()
	testutil.Must(s, s.db.Close(s.Context()))
}

// write takes the fence and the journal over, and writes through both.
func (s *startingService) write() {
	s.Helper()
	ctx := s.within(30 * time.Minute)
	stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 1}
	w, err := s.fence.TakeOverAs(ctx, stamp, "a")
	testutil.Must(s, err)
	j, err := s.journal.TakeOverAs(ctx, stamp, "a")
	testutil.Must(s, err)
	for i := range 3 {
		_, err = w.Write(ctx, put(i, "v"))
		testutil.Must(s, err)
		testutil.Must(s, writeBlob(ctx, j, "k", 10))
		time.Sleep(time.Minute) // The client forgets how slow the nodes are.
	}
}

// overloadFrom makes all nodes answer Overloaded for a period that begins with their nth request. It returns the count of requests.
func (s *startingService) overloadFrom(n int64, period time.Duration) *atomic.Int64 {
	var requests atomic.Int64
	var end atomic.Pointer[time.Time]
	isOverloaded := func(cqlfake.Request) bool {
		if requests.Add(1) == n {
			end.Store(new(time.Now().Add(period)))
		}
		return end.Load() != nil && time.Now().Before(*end.Load())
	}
	s.delay(cqlfake.Fault{
		Kind: cqlfake.Statements | cqlfake.KindPrepare | cqlfake.KindRegister, If: isOverloaded, Answer: cqlfake.Overloaded,
		AnswerDelay: time.Millisecond, // gocql leaves a goroutine behind if it fails without having waited.
	})
	return &requests
}

func TestStartOutlastsAnOverloadAtAnyRequest(t *testing.T) {
	testutil.SkipIfShort(t)
	step := int64(37)
	if testutil.Long(t) {
		step = 1
	}
	for _, isFirst := range []bool{true, false} {
		for n, reached := int64(1), true; reached; n += step {
			reached = false
			t.Run(fmt.Sprintf("first=%t/request=%d", isFirst, n), func(t *testing.T) {
				withStartingService(t, func(s *startingService) {
					if !isFirst {
						s.startAndStop()
					}
					s.cluster.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy()) // It serves only one session.
					requests := s.overloadFrom(n, 300*time.Millisecond)
					defer func() { reached = requests.Load() >= n }()
					s.start()
					if warnings := s.warnings.containing(""); len(warnings) > 0 {
						s.Errorf("the start has warned: %q", warnings)
					}
				})
			})
		}
	}
}

func TestStartFailsIfTheOverloadLasts(t *testing.T) {
	for name, first := range map[string]int64{"while connecting": 1, "after connecting": 20} {
		t.Run(name, func(t *testing.T) {
			withStartingService(t, func(s *startingService) {
				s.startAndStop()
				requests := s.overloadFrom(first, time.Hour)
				began := time.Now()
				_, err := Open(s.Context(), s.cluster, s.cfg)
				if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "reduce the load") || took > 35*time.Second || requests.Load() > 600 {
					s.Errorf("Open returned %v after %v and %d requests", err, took, requests.Load())
				}
				if _, err := Open(s.within(time.Second), s.cluster, s.cfg); !errors.Is(err, context.DeadlineExceeded) {
					s.Errorf("Open returned %v after its context had ended", err)
				}
			})
		})
	}
}

func (s *startingService) delay(fault cqlfake.Fault) {
	fault.Times = -1
	s.fake.Inject(fault)
}

func (s *startingService) delayDials(d time.Duration) {
	s.cluster.Dialer = linkDialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := retry.Sleep(ctx, d); err != nil {
			return nil, err
		}
		return s.fake.DialContext(ctx, network, address)
	})
}

func TestServiceWorksWhereThePlainDriverDoes(t *testing.T) {
	testutil.SkipIfShort(t)
	const queued = cqlfake.Statements | cqlfake.KindPrepare
	for name, slowDown := range map[string]func(*startingService){
		"logins of 3 s":   func(s *startingService) { s.delay(cqlfake.Fault{Kind: cqlfake.KindAuth, Delay: 3 * time.Second}) },
		"logins of 10 s":  func(s *startingService) { s.delay(cqlfake.Fault{Kind: cqlfake.KindAuth, Delay: 10 * time.Second}) },
		"dials of 5 s":    func(s *startingService) { s.delayDials(5 * time.Second) },
		"requests of 3 s": func(s *startingService) { s.delay(cqlfake.Fault{Kind: cqlfake.Everything, Delay: 3 * time.Second}) },
		"answers after 3 s": func(s *startingService) {
			s.delay(cqlfake.Fault{Kind: cqlfake.Everything, AnswerDelay: 3 * time.Second})
		},
		"statements of 6 s":  func(s *startingService) { s.delay(cqlfake.Fault{Kind: queued, Delay: 6 * time.Second}) },
		"statements of 10 s": func(s *startingService) { s.delay(cqlfake.Fault{Kind: queued, Delay: 10 * time.Second}) },
		"only LWTs of 3 s": func(s *startingService) {
			s.delay(cqlfake.Fault{If: cqlfake.Request.Conditional, Delay: 3 * time.Second})
		},
		"only LWTs of 10 s": func(s *startingService) {
			s.delay(cqlfake.Fault{If: cqlfake.Request.Conditional, Delay: 10 * time.Second})
		},
		"only one table":        func(s *startingService) { s.delay(cqlfake.Fault{Table: "blobs", Delay: 5 * time.Second}) },
		"only the fenced table": func(s *startingService) { s.delay(cqlfake.Fault{Table: "shelf", Delay: 5 * time.Second}) },
		"only batches":          func(s *startingService) { s.delay(cqlfake.Fault{Kind: cqlfake.KindBatch, Delay: 5 * time.Second}) },
		"only PREPARE":          func(s *startingService) { s.delay(cqlfake.Fault{Kind: cqlfake.KindPrepare, Delay: 5 * time.Second}) },
		"requests of 3 s, without a host lookup": func(s *startingService) {
			s.cluster.DisableInitialHostLookup = true
			s.delay(cqlfake.Fault{Kind: cqlfake.Everything, Delay: 3 * time.Second})
		},
	} {
		for _, isFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/first=%t", name, isFirst), func(t *testing.T) {
				if isFirst || !strings.Contains(name, "of 3 s") {
					testutil.FullOnly(t)
				}
				withStartingService(t, func(s *startingService) {
					s.cfg.Serial = gocql.LocalSerial // Each request then needs the data centre of its node.
					s.cfg.DataCenter = "datacenter1"
					if !isFirst {
						s.startAndStop()
					}
					slowDown(s)
					began := time.Now()
					plain, err := s.cluster.CreateSession()
					testutil.Must(s, err)
					defer plain.Close()
					connected := time.Now()
					s.start()
					started := time.Now()
					s.write()
					testutil.Must(s, plain.Query(putBlob, []byte{1}, "plain").Exec())
					testutil.Figure(s, "gocql connects in %v; the start takes %v, and the writes %v",
						connected.Sub(began), started.Sub(connected), time.Since(started)-3*time.Minute)
					if warnings := s.warnings.containing("keyspace"); len(warnings) > 0 {
						s.Errorf("the start has warned: %q", warnings)
					}
				})
			})
		}
	}
}

// Between the attempts at the slow write, the quick answers to other requests keep the timeout of the process low.
func TestSlowWriteFinishesBesideQuickOnes(t *testing.T) {
	isSlow := func(r cqlfake.Request) bool {
		last := r.Statements[len(r.Statements)-1] // That of a journal's dry run has other values.
		return slices.ContainsFunc(last.Values, func(v cqlfake.Value) bool { return string(v.Bytes) == "slow" })
	}
	withStartingService(t, func(s *startingService) {
		s.start()
		s.delay(cqlfake.Fault{If: isSlow, Delay: 9 * time.Second})
		stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 1}
		w, err := s.fence.TakeOverAs(s.Context(), stamp, "a")
		testutil.Must(s, err)
		if _, err := w.Write(s.within(time.Minute), put(1, "slow")); err != nil {
			s.Errorf("fence: %v", err)
		}
		time.Sleep(time.Minute)
		j, err := s.journal.TakeOverAs(s.Context(), stamp, "a")
		testutil.Must(s, err)
		if err := writeBlob(s.within(time.Minute), j, "slow", 10); err != nil {
			s.Errorf("journal: %v", err)
		}
	})
}

// Each attempt at a table's definition begins with a quick read of the schema version, which keeps the timeout of the process low.
func TestStartOutlastsASlowReadOfTypes(t *testing.T) {
	readsTypes := func(r cqlfake.Request) bool { return strings.Contains(r.Statements[0].Text, "/* schema ") }
	withStartingService(t, func(s *startingService) {
		s.delay(cqlfake.Fault{Kind: cqlfake.KindPrepare, If: readsTypes, Delay: 9 * time.Second})
		s.start()
		s.write()
	})
}

// The node that lists its peers then loses the read of its own row, so other requests avoid it.
func TestNodeThatWasSlowIsListed(t *testing.T) {
	withStartingService(t, func(s *startingService) {
		a := newAdmin(openClient(s.T, s.cluster, s.cfg).Session(), s.cfg.withDefaults())
		s.fake.Inject(cqlfake.Fault{Table: "system.local", Answer: cqlfake.NoAnswer})
		if nodes, err := a.ReadNodes(s.Context()); err != nil || len(nodes) != 3 {
			s.Errorf("the nodes are %v, %v", nodes, err)
		}
	})
}
