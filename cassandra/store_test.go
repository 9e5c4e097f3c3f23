package cassandra_test

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// eager retries and repeats whatever it may: what a user's cluster configuration
// can be like.
func eager(c *gocql.ClusterConfig) {
	c.RetryPolicy = &gocql.SimpleRetryPolicy{NumRetries: 3}
	c.DefaultIdempotence = true
}

// A conditional statement is sent once, whatever retry policy, idempotence or speculative execution the session has. A
// repeat would hide that the first attempt was applied.
func TestDriverRepeatsNothing(t *testing.T) {
	for name, f := range map[string]cqlfake.Fault{
		"Timeout":    {Answer: cqlfake.Timeout, Times: -1},
		"Silence":    {Answer: cqlfake.NoAnswer, Times: -1},
		"Overloaded": {Answer: cqlfake.Overloaded, Times: -1},
		"Cut":        {Answer: cqlfake.CloseConnection, Times: -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, eager)
				// Prepared, for what cannot be executed is not repeated either.
				s := lease.Session{ID: lease.NewID(), Owner: "p", TTL: time.Minute}
				n.must(n.store.Open(t.Context(), s).Outcome)
				claim := func(ctx context.Context, r string) ownership.Outcome {
					bucket, err := n.store.Grants(t.Context(), n.store.Bucket(r), nil)
					if err != nil {
						t.Fatal(err)
					}
					return n.store.Claim(ctx, lease.Claim{Bucket: n.store.Bucket(r), Fence: bucket.Fence, Next: bucket.Fence + 1, Session: s.ID,
						Attempt: lease.NewID(), Owner: "p", Rows: []lease.ClaimRow{{Resource: r}}}).Outcome
				}
				n.must(claim(t.Context(), "a"))

				var mu sync.Mutex
				sent := 0
				n.c.Observe(func(r cqlfake.Request) {
					mu.Lock()
					defer mu.Unlock()
					if !r.Answered && r.Conditional() && r.Kind != cqlfake.KindPrepare {
						sent++
					}
				})
				f := f
				f.If = cqlfake.Request.Conditional
				n.c.Inject(f)
				for what, call := range map[string]func(context.Context) ownership.Outcome{
					"a statement": func(ctx context.Context) ownership.Outcome {
						next := s
						next.Seq++
						return n.store.Renew(ctx, next, s.Seq, lease.ID{}).Outcome
					},
					"a batch": func(ctx context.Context) ownership.Outcome { return claim(ctx, "b") },
				} {
					mu.Lock()
					sent = 0
					mu.Unlock()
					ctx, cancel := context.WithTimeout(t.Context(), 5*timeout)
					if got := call(ctx); got != ownership.Unknown {
						t.Errorf("%s: %v, want unknown", what, got)
					}
					cancel()
					time.Sleep(10 * timeout)
					mu.Lock()
					if sent != 1 {
						t.Errorf("%s was sent %d times", what, sent)
					}
					mu.Unlock()
				}
			})
		})
	}
}

func (n *network) must(o ownership.Outcome) {
	n.Helper()
	if o != ownership.Applied {
		n.Fatalf("on a sound network: %v", o)
	}
}

// Reads that decide an outcome use serial consistency, because a weaker read may miss what a quorum has accepted but not yet
// committed. The fence is read before the rows, so a claim that is applied in between shows in the rows.
func TestReadsAreSerial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.mustAcquire("a")
		var texts []string
		n.c.Observe(func(r cqlfake.Request) {
			if r.Answered || r.Kind == cqlfake.KindPrepare || !ours(r) {
				return
			}
			texts = append(texts, r.Statements[0].Text)
			if r.Consistency != gocql.Consistency(gocql.Serial) {
				t.Errorf("%s at %v", r.Statements[0].Text, r.Consistency)
			}
		})
		g := n.row("a")
		if _, err := n.store.Session(t.Context(), g.Session); err != nil {
			t.Error(err)
		}
		n.c.Observe(nil)
		want := []string{`SELECT fence FROM`, `SELECT resource,held,session,attempt,owner FROM`, `SELECT owner,seq,ttl,dead,revoked,ttl.dead. AS dead_ttl,ttl.seq. AS seq_ttl FROM`}
		if len(texts) != len(want) {
			t.Fatalf("%d reads: %s", len(texts), strings.Join(texts, "\n"))
		}
		for i, w := range want {
			if !regexp.MustCompile("^" + w).MatchString(texts[i]) {
				t.Errorf("read %d is %s; want %s", i, texts[i], w)
			}
		}
	})
}

// A row of ours that somebody's hand left without an attempt is given back as well:
// nobody else may do so while its session lives.
func TestReleaseOfARowWithoutAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.mustAcquire("a")
		time.Sleep(time.Second) // the clients' timestamps and the servers' are one clock's
		const edit = "UPDATE app.tenure_ownership SET attempt = null WHERE bucket = ? AND resource = 'a'"
		if err := n.other.Query(edit, n.store.Bucket("a")).Exec(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := n.tenures[0].Release(n.within(time.Minute)); err != nil {
			t.Error(err)
		}
		if g := n.row("a"); !g.Free() {
			t.Errorf("the row is %+v", g)
		}
	})
}

// Tokens keep increasing after every grant has been released and every session has ended.
func TestTokensOutliveSessions(t *testing.T) {
	for name, buckets := range map[string]cassandra.Buckets{"per resource": 0, "hashed": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				n.cfg.Keyspace, n.cfg.Buckets = "another", buckets
				if err := cassandra.CreateSchema(t.Context(), n.other, n.cfg); err != nil {
					t.Fatal(err)
				}
				var last ownership.Token
				n.cfg.TokenFloor = 1 << 52 // Above the time, which would hide the loss of the counter.
				for range 3 {
					own := n.newOwnership(n.other, n.cfg)
					n.cfg.TokenFloor = 0
					held, err := own.Acquire(n.within(time.Minute), "a")
					if err != nil {
						t.Fatal(err)
					}
					if held.Token() <= last {
						t.Fatalf("token %d was granted after %d", held.Token(), last)
					}
					last = held.Token()
					if err := held.Release(n.within(time.Minute)); err != nil {
						t.Fatal(err)
					}
					if err := own.Close(n.within(time.Minute)); err != nil {
						t.Fatal(err)
					}
					time.Sleep(10 * netTTL)
				}
			})
		})
	}
}
