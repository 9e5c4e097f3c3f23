package cassandra

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// sharingFixture shares reads of the schema version.
type sharingFixture struct {
	*fixture
	shared cqlclient.SharedRead[sharedAnswer]
	sent   atomic.Int64
}

type sharedAnswer struct {
	began time.Time
	host  string
}

var versionReads = regexp.MustCompile("SELECT schema_version")

// withSharing makes each read take the given time.
func withSharing(t *testing.T, latency time.Duration, test func(*sharingFixture)) {
	withFixture(t, nil, func(s *fixture) {
		s.c.Inject(cqlfake.Fault{Statement: versionReads, Times: -1, AnswerDelay: latency})
		test(&sharingFixture{fixture: s})
	})
}

func routeOf(key string) cqlclient.Route { return cqlclient.Route{Keyspace: "app", Key: []byte(key)} }

// read shares by one route, and sends by another.
func (s *sharingFixture) read(ctx context.Context, own, sendBy cqlclient.Route) (sharedAnswer, error) {
	return s.shared.Do(ctx, s.f.client, own, func(ctx context.Context) (sharedAnswer, string, error) {
		s.sent.Add(1)
		began := time.Now()
		_, host, err := s.f.admin().SchemaVersion(ctx, sendBy)
		return sharedAnswer{began, host}, host, err
	})
}

// begin starts a read for a key, and returns once it is waiting. The result waits for the answer.
func (s *sharingFixture) begin(ctx context.Context, key string) func() (sharedAnswer, error) {
	result := sync.OnceValues(func() (sharedAnswer, error) { return s.read(ctx, routeOf(key), routeOf(key)) })
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = result()
	}()
	synctest.Wait()
	return func() (sharedAnswer, error) {
		<-done
		return result()
	}
}

func TestCallersShareOnlyAReadThatBeginsAfterThem(t *testing.T) {
	withSharing(t, 10*time.Millisecond, func(s *sharingFixture) {
		s.begin(s.Context(), "a")
		time.Sleep(time.Millisecond)
		called := time.Now()
		var results []func() (sharedAnswer, error)
		for range 8 {
			results = append(results, s.begin(s.Context(), "a"))
		}
		for _, result := range results {
			if answer, err := result(); err != nil || answer.began.Before(called) {
				s.Errorf("the read began %v before the call: %v", called.Sub(answer.began), err)
			}
		}
		if s.sent.Load() != 2 {
			s.Errorf("nine callers sent %d reads, want 2", s.sent.Load())
		}
	})
}

func TestLoneCallerDoesNotWaitToShare(t *testing.T) {
	withSharing(t, 10*time.Millisecond, func(s *sharingFixture) {
		for range 3 {
			called := time.Now()
			if answer, err := s.begin(s.Context(), "a")(); err != nil || !answer.began.Equal(called) {
				s.Errorf("the read began after %v: %v", answer.began.Sub(called), err)
			}
		}
	})
}

func TestSlowReadDelaysTheNextOneOnlyBriefly(t *testing.T) {
	withSharing(t, time.Second, func(s *sharingFixture) {
		s.begin(s.Context(), "a")
		called := time.Now()
		if answer, err := s.begin(s.Context(), "a")(); err != nil || answer.began.Sub(called) > 50*time.Millisecond {
			s.Errorf("the read began after %v: %v", answer.began.Sub(called), err)
		}
	})
}

func TestEachCallerGetsTheAnswerOfItsCoordinator(t *testing.T) {
	withSharing(t, 10*time.Millisecond, func(s *sharingFixture) {
		results := map[string]func() (sharedAnswer, error){}
		for i := range 30 {
			key := fmt.Sprint(i)
			results[key] = s.begin(s.Context(), key)
		}
		for key, result := range results {
			if answer, err := result(); err != nil || answer.host != s.f.policy.Coordinator(routeOf(key)) {
				s.Errorf("key %s got the answer of node %s: %v", key, answer.host, err)
			}
		}
		if s.sent.Load() != 6 {
			s.Errorf("three nodes got %d reads, want 6", s.sent.Load())
		}
	})
}

// A retry takes the first caller's read to another node.
func TestAnswerOfAnotherNodeIsNotShared(t *testing.T) {
	withSharing(t, 10*time.Millisecond, func(s *sharingFixture) {
		own := s.f.policy.Coordinator(routeOf("a"))
		other := s.c.Node(0).HostID()
		if other == own {
			other = s.c.Node(1).HostID()
		}
		s.begin(s.Context(), "a")
		go func() { _, _ = s.read(s.Context(), routeOf("a"), cqlclient.Route{Host: other}) }()
		synctest.Wait()
		if answer, err := s.begin(s.Context(), "a")(); err != nil || answer.host != own {
			s.Errorf("the answer is from node %s, want %s: %v", answer.host, own, err)
		}
	})
}

func TestCancelledCallerFailsNoOther(t *testing.T) {
	for _, after := range []time.Duration{10 * time.Millisecond, 1400 * time.Millisecond} { // before and after its read is sent
		withSharing(t, 1500*time.Millisecond, func(s *sharingFixture) {
			s.begin(s.Context(), "a")
			first, cancel := context.WithCancel(s.Context())
			time.AfterFunc(after, cancel)
			cancelled := s.begin(first, "a")
			request, stop := ctxutil.WithRequestTimeout(s.Context(), 2*time.Second)
			defer stop()
			if answer, err := s.begin(request, "a")(); err != nil || answer.host == "" {
				s.Errorf("after a cancellation at %v, another caller got %v, %v", after, answer, err)
			}
			if _, err := cancelled(); err == nil {
				s.Error("the cancelled caller got an answer")
			}
		})
	}
}

func TestCallerLeavesASharedReadWithItsContext(t *testing.T) {
	withSharing(t, time.Second, func(s *sharingFixture) {
		s.begin(s.Context(), "a")
		other := s.begin(s.Context(), "a")
		called := time.Now()
		if _, err := s.begin(s.timeout(100*time.Millisecond), "a")(); err == nil || time.Since(called) != 100*time.Millisecond {
			s.Errorf("the caller returned %v after %v", err, time.Since(called))
		}
		_, err := other()
		s.succeed(err)
	})
}

// Another takeover reads the schema from the same node while the slow one waits. The table may be recreated at 500 ms.
func TestSlowTakeoverReliesOnlyOnARecentReadOfItsSchema(t *testing.T) {
	for name, c := range map[string]struct {
		otherAt   time.Duration
		recreated bool
		wantReads int
	}{
		"a recent read":             {950 * time.Millisecond, false, 0},
		"an old read":               {400 * time.Millisecond, true, 1},
		"a recent read of a change": {950 * time.Millisecond, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, nil, func(s *fixture) {
				s.w = s.takeOver(2) // The fixture's takeover can precede the driver's token ring, and so use another node.
				s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
				s.c.Inject(cqlfake.Fault{If: cqlfake.Request.Conditional, Delay: time.Second})
				time.AfterFunc(c.otherAt, func() {
					_, err := (&Writer{f: s.f}).locate(s.Context(), []any{"a"})
					s.succeed(err)
				})
				if c.recreated {
					time.AfterFunc(500*time.Millisecond, func() {
						execute(s.T, s.session, "DROP TABLE app.shelf")
						execute(s.T, s.session, strings.Replace(shelfTable, "v text", "v int", 1))
						execute(s.T, s.session, AddColumns("app", "shelf"))
					})
				}
				s.w = s.takeOver(3)
				reads := s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, Statement: versionReads, Times: -1})
				s.want(s.write(s.Context(), put(1, "1234")), fence.Accepted, nil)
				if got := s.rows()[1]; got != "1234" || min(reads.Hits(), 1) != c.wantReads {
					s.Errorf("stored %q after %d reads of the schema version", got, reads.Hits())
				}
			})
		})
	}
}
