package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The timing of these tests: timeout bounds one request.
const (
	netTTL  = 10 * time.Second
	timeout = time.Second
)

// trouble is one way in which a network or a server can fail a request.
type trouble struct {
	name  string
	fault cqlfake.Fault
}

var troubles = []trouble{
	{"dropped request", cqlfake.Fault{Answer: cqlfake.NoAnswer}},
	{"dropped response", cqlfake.Fault{Answer: cqlfake.NoAnswer, Apply: true}},
	{"held response", cqlfake.Fault{AnswerDelay: 3 * timeout}},
	{"slow response", cqlfake.Fault{AnswerDelay: timeout / 2}},
	{"late arrival", cqlfake.Fault{Delay: 3 * timeout}},
	{"cut before sending", cqlfake.Fault{Answer: cqlfake.CloseConnection}},
	{"cut after sending", cqlfake.Fault{Answer: cqlfake.CloseConnection, Apply: true}},
	{"timeout, not applied", cqlfake.Fault{Answer: cqlfake.Timeout}},
	{"timeout, applied", cqlfake.Fault{Answer: cqlfake.Timeout, Apply: true}},
	{"failure, applied", cqlfake.Fault{Answer: cqlfake.Failure, Apply: true}},
	{"unavailable", cqlfake.Fault{Answer: cqlfake.Unavailable}},
	{"overloaded", cqlfake.Fault{Answer: cqlfake.Overloaded}},
}

// at returns the fault for the nth request of the adapter's.
func (tr trouble) at(n int) cqlfake.Fault {
	f := tr.fault
	f.Kind, f.If, f.Nth = cqlfake.Everything, ours, n
	return f
}

// ours reports whether the request is about our tables. The driver's own look at
// the schema holds a mutex, under which no time passes in a bubble.
func ours(r cqlfake.Request) bool {
	return len(r.Statements) > 0 && r.Statements[0].Keyspace == "app"
}

// network is a cluster, one process p that meets the trouble, and a session of
// somebody else's that looks and changes things by hand.
type network struct {
	*testing.T
	c     *cqlfake.Cluster
	cfg   cassandra.Config
	p     *lease.Ownership
	db    *gocql.Session // of p
	other *gocql.Session
	store lease.Store // over other

	id    lease.ID          // of p's session, where an operation asks for it
	fence *cassandra.Fence  // of p
	w     *cassandra.Writer // of p

	mu      sync.Mutex
	open    map[string]int // unknown outcomes of p that are not resolved, by operation
	tenures []*ownership.Tenure
	seen    atomic.Int64 // requests since begin
}

// OnUnknown counts the unknown outcomes that have not been resolved yet.
func (n *network) OnUnknown(e ownership.UnknownEvent) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if key := e.Op + " " + e.Resource; e.Resolved == ownership.Unknown {
		n.open[key]++
	} else {
		delete(n.open, key)
	}
}

// newNetwork makes a cluster; change alters what the drivers of both are told.
func newNetwork(t *testing.T, change ...func(*gocql.ClusterConfig)) *network {
	testutil.Linger(t)
	n := &network{T: t, open: map[string]int{}, c: cqlfake.Start(t, cqlfake.Options{Nodes: 3}), cfg: cassandra.Config{
		Keyspace: "app", Owner: "p", Replication: map[string]int{"datacenter1": 3}, Buckets: 1, PollEvery: 200 * time.Millisecond,
		Timing: ownership.Timing{TTL: netTTL, Granularity: time.Second, RenewEvery: 2 * time.Second, RequestTimeout: timeout},
	}}
	n.other, n.db = n.connect(change...), n.connect(change...)
	cfg := n.cfg
	cfg.Owner = "other"
	if err := cassandra.CreateSchema(t.Context(), n.other, cfg); err != nil {
		t.Fatal(err)
	}
	var err error
	if n.store, err = cassandra.NewStore(n.other, cfg); err != nil {
		t.Fatal(err)
	}
	cfg = n.cfg
	cfg.Hooks = ownership.Hooks{n}
	n.p = n.newOwnership(n.db, cfg)
	return n
}

func (n *network) connect(change ...func(*gocql.ClusterConfig)) *gocql.Session {
	n.Helper()
	cluster := n.c.ClusterConfig()
	for _, f := range change {
		f(cluster)
	}
	cluster.Logger = log.New(io.Discard, "", 0)
	s, err := cassandra.Connect(n.Context(), cluster, n.cfg)
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(s.Close)
	return s
}

func (n *network) newOwnership(s *gocql.Session, cfg cassandra.Config) *lease.Ownership {
	n.Helper()
	own, err := cassandra.New(n.Context(), s, cfg)
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_ = own.Close(ctx)
	})
	return own
}

// within is a context for what must not take longer.
func (n *network) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	n.Cleanup(cancel)
	return ctx
}

// acquire notes the one result of an acquisition.
func (n *network) acquire(ctx context.Context, resource string) error {
	t, err := n.p.Acquire(ctx, resource)
	if (t == nil) == (err == nil) {
		n.Errorf("want either a tenure or an error, got %v, %v", t, err)
	}
	if t != nil {
		n.tenures = append(n.tenures, t)
	}
	return err
}

func (n *network) mustAcquire(resource string) {
	n.Helper()
	if err := n.acquire(n.within(time.Minute), resource); err != nil {
		n.Fatal(err)
	}
}

// leave makes grants of a process that died a moment ago.
func (n *network) leave(resources ...string) {
	n.Helper()
	s := lease.Session{ID: lease.NewID(), Owner: "dead", TTL: 2 * time.Second}
	c := lease.Claim{Bucket: n.store.Bucket(resources[0]), Next: 1, Session: s.ID, Attempt: lease.NewID(), Owner: "dead"}
	for _, r := range resources {
		c.Rows = append(c.Rows, lease.ClaimRow{Resource: r})
	}
	if res := n.store.Open(n.Context(), s); res.Outcome != ownership.Applied {
		n.Fatal(res)
	}
	if res := n.store.Claim(n.Context(), c); res.Outcome != ownership.Applied {
		n.Fatal(res)
	}
	time.Sleep(3 * time.Second)
}

func (n *network) row(resource string) lease.Grant {
	n.Helper()
	n.c.Heal() // the trouble was meant for p
	b, err := n.store.Grants(n.Context(), n.store.Bucket(resource), []string{resource})
	if err != nil {
		n.Fatal(err)
	}
	g, _ := b.Row(resource)
	return g
}

// noGhost fails if a living session has a grant that nobody holds.
func (n *network) noGhost() {
	n.Helper()
	for _, r := range netResources {
		g := n.row(r)
		if g.Free() {
			continue
		}
		if s, err := n.store.Session(n.Context(), g.Session); err != nil || !s.Alive() {
			continue
		}
		held := false
		for _, t := range n.tenures {
			held = held || t.Resource() == r && t.Token() == g.Token && !t.State().Terminal()
		}
		if !held {
			n.Errorf("%s is granted to %s under token %d, its session lives, and nobody holds it", r, g.Owner, g.Token)
		}
	}
}

var netResources = []string{"a", "b", "c"}

// table makes a fenced table and p's fence of it, with one row accepted.
func (n *network) table() {
	n.Helper()
	for _, cql := range []string{
		"CREATE TABLE app.ledger (account text, entry int, amount int, PRIMARY KEY (account, entry))",
		cassandra.AddColumns("app", "ledger"),
	} {
		if err := n.other.Query(cql).Exec(); err != nil {
			n.Fatal(err)
		}
	}
	f, err := cassandra.NewFence(n.Context(), n.db, cassandra.FenceConfig{Keyspace: "app", Table: "ledger", RequestTimeout: timeout})
	if err != nil {
		n.Fatal(err)
	}
	n.fence = f
}

func (n *network) takeOver(ctx context.Context, token ownership.Token) (*cassandra.Writer, error) {
	return n.fence.TakeOverAs(ctx, fence.Stamp{Resource: "ledger", Owner: "p", Token: token}, "ada")
}

func (n *network) write(ctx context.Context, entry int) (fence.Verdict, error) {
	return n.w.Write(ctx, cassandra.CQL("INSERT INTO app.ledger (account, entry, amount) VALUES ('ada', ?, 1)", entry))
}

// landed reports whether the entry is in the table.
func (n *network) landed(entry int) bool {
	n.Helper()
	var found int
	err := n.other.Query("SELECT entry FROM app.ledger WHERE account = 'ada' AND entry = ?", entry).Consistency(gocql.Consistency(gocql.Serial)).Scan(&found)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		n.Fatal(err)
	}
	return err == nil
}

func (n *network) wantHeld() {
	n.Helper()
	for _, t := range n.tenures {
		if t.State() != ownership.Held {
			n.Errorf("%s is %s: %v", t.Resource(), t.State(), t.Err())
		}
	}
}

// operation is what is run again and again, with trouble at each of its requests.
type operation struct {
	name    string
	prepare func(n *network)
	run     func(n *network, ctx context.Context)
	check   func(n *network) // not called if ctx was cancelled
}

// err keeps the error of one run; it is nil unless ctx was cancelled.
func must(n *network, ctx context.Context, err error) {
	n.Helper()
	if err != nil && ctx.Err() == nil {
		n.Errorf("trouble kept the operation from its end: %v", err)
	}
}

var operations = []operation{
	{name: "open and claim",
		run:   func(n *network, ctx context.Context) { must(n, ctx, n.acquire(ctx, "a")) },
		check: (*network).wantHeld},
	{name: "claim",
		prepare: func(n *network) { n.mustAcquire("b") },
		run:     func(n *network, ctx context.Context) { must(n, ctx, n.acquire(ctx, "a")) },
		check:   (*network).wantHeld},
	{name: "kill and claim",
		prepare: func(n *network) { n.leave("a", "b") },
		run: func(n *network, ctx context.Context) {
			must(n, ctx, n.acquire(ctx, "a"))
			must(n, ctx, n.acquire(ctx, "b"))
		},
		check: (*network).wantHeld},
	{name: "claim many",
		prepare: func(n *network) { n.mustAcquire("c") },
		run: func(n *network, ctx context.Context) {
			ts, err := n.p.TryAcquireMany(ctx, []string{"a", "b"})
			n.tenures = append(n.tenures, ts...)
			if errors.Is(err, ownership.ErrHeld) {
				n.Errorf("our own row was taken for somebody else's: %v", err)
			}
		},
		check: (*network).wantHeld},
	{name: "renew",
		prepare: func(n *network) { n.mustAcquire("a"); n.mustAcquire("b"); time.Sleep(time.Second) },
		run:     func(*network, context.Context) { time.Sleep(8 * time.Second) },
		check:   (*network).wantHeld},
	{name: "release",
		prepare: func(n *network) { n.mustAcquire("a"); n.mustAcquire("b") },
		run: func(n *network, ctx context.Context) {
			err := n.tenures[0].Release(ctx)
			if gone := n.row("a").Free(); err == nil && !gone {
				n.Errorf("Release says that the grant is gone, but the row is %+v", n.row("a"))
			}
			if err != nil && !errors.Is(err, ownership.ErrUnknown) {
				n.Errorf("Release: %v; want nil or ErrUnknown", err)
			}
		},
		check: func(n *network) {
			if !n.row("a").Free() || n.row("b").Free() {
				n.Errorf("rows after the release of a: %+v, %+v", n.row("a"), n.row("b"))
			}
		}},
	{name: "close",
		prepare: func(n *network) {
			n.mustAcquire("a")
			n.id = n.row("a").Session
			t := n.tenures[0]
			go func() { <-t.Context().Done(); _ = t.Release(context.Background()) }()
		},
		run: func(n *network, ctx context.Context) {
			if err := n.p.Close(ctx); err == nil {
				n.c.Heal()
				if s, err := n.store.Session(n.Context(), n.id); err != nil || s.Alive() || !n.row("a").Free() {
					n.Errorf("Close reports success, but the session is %+v, %v, the row %+v", s, err, n.row("a"))
				}
			} else if !errors.Is(err, ownership.ErrUnknown) && !errors.Is(err, context.Canceled) && !errors.Is(err, ownership.ErrDraining) {
				n.Errorf("Close: %v", err)
			}
		}},
	{name: "take over a partition",
		prepare: (*network).table,
		run: func(n *network, ctx context.Context) {
			w, err := n.takeOver(ctx, 7)
			if (w == nil) == (err == nil) {
				n.Errorf("two results, or none: %v, %v", w, err)
			}
			must(n, ctx, err)
		}},
	{name: "fenced write",
		prepare: func(n *network) {
			n.table()
			var err error
			if n.w, err = n.takeOver(n.Context(), 7); err != nil {
				n.Fatal(err)
			}
		},
		run: func(n *network, ctx context.Context) {
			v, err := n.write(ctx, 1)
			if v == fence.Unknown && ctx.Err() == nil {
				n.Errorf("it is unknown for good: %v", err)
			}
			n.c.Heal() // what is under way goes on; the verdict is compared on a sound network
			if v == fence.Unknown {
				v, _ = n.w.Settle(n.within(time.Minute), err)
			}
			time.Sleep(10 * timeout) // what arrives late has arrived
			if landed := n.landed(1); v == fence.Unknown || landed != (v == fence.Accepted) {
				n.Errorf("the verdict is %v, %v, and the row is there: %v", v, err, landed)
			}
			if v, err := n.write(n.within(time.Minute), 2); v != fence.Accepted || !n.landed(2) {
				n.Errorf("the next write: %v, %v", v, err)
			}
		}},
}

// once runs the operation with the faults in place, calls cancel at the nth
// request if it is above 0, and checks what must be true whatever happened. It
// reports how many requests there were.
func (o operation) once(t *testing.T, cancelAt int, faults ...cqlfake.Fault) (requests int) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		if o.prepare != nil {
			o.prepare(n)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for _, f := range faults {
			n.c.Inject(f)
		}
		n.c.Observe(func(r cqlfake.Request) {
			if !r.Answered && ours(r) && n.seen.Add(1) == int64(cancelAt) {
				cancel()
			}
		})
		o.run(n, ctx)
		requests = int(n.seen.Load())
		n.c.Observe(nil)
		n.c.Heal()
		if o.check != nil && ctx.Err() == nil {
			o.check(n)
		}
		time.Sleep(netTTL) // what was given up is settled, whether or not somebody waits
		n.noGhost()
		n.mu.Lock()
		for op, times := range n.open {
			// A session id whose insert is unknown is given up for another, and a fence is
			// moved only to see where it stands. What a cancelled call leaves to the
			// session's end, or to the next who looks, is nobody's to resolve.
			kind, _, _ := strings.Cut(op, " ")
			if kind != "open" && kind != "move" && (cancelAt == 0 || !slices.Contains([]string{"kill", "close", "release"}, kind)) {
				n.Errorf("%s: %d unknown outcomes were never resolved", op, times)
			}
		}
		n.mu.Unlock()
		for _, t := range n.tenures {
			if err := t.Release(n.within(time.Minute)); err != nil && !errors.Is(err, ownership.ErrUnknown) {
				n.Errorf("releasing %s: %v", t.Resource(), err)
			}
		}
		z := n.newOwnership(n.other, n.cfg)
		for _, r := range netResources {
			t, err := z.Acquire(n.within(3*netTTL), r)
			if err != nil {
				n.Errorf("after all is over %s cannot be acquired: %v", r, err)
				continue
			}
			if err := t.Release(n.within(time.Minute)); err != nil {
				n.Error(err)
			}
		}
	})
	return requests
}

// share is one of how many cases of the exhaustive tests below is run: always the
// same ones, unless TENURE_SIZE is full, so that a change is what makes a run fail.
func share(t *testing.T, variable string, usual int) (int, *rand.Rand) {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		usual = n
	}
	seed := testutil.Seed(t, testutil.Sized(1, rand.Uint64()))
	t.Logf("one case of %d (%s)", usual, variable)
	return max(1, usual), rand.New(rand.NewPCG(seed, 1))
}

// Whatever the network does to any one request of an operation, the operation has one result, the result agrees with the
// tables, and no grant is left without a holder. The test uses the real driver.
func TestTroubleAnywhere(t *testing.T) {
	testutil.SkipIfShort(t)
	one, rng := share(t, "TENURE_NET_FAULTS", 25)
	for _, o := range operations {
		t.Run(o.name, func(t *testing.T) {
			requests := o.once(t, 0)
			for i := 1; i <= requests; i++ {
				for _, tr := range troubles {
					if rng.IntN(one) == 0 {
						t.Run(fmt.Sprintf("%s at request %d", tr.name, i), func(t *testing.T) { o.once(t, 0, tr.at(i)) })
					}
				}
				if rng.IntN(one) < 4 {
					t.Run(fmt.Sprintf("cancelled at request %d", i), func(t *testing.T) { o.once(t, i) })
				}
			}
		})
	}
}

// So it is with any two troubles, the second of which may hit what the first has
// brought about.
func TestTwoTroublesAnywhere(t *testing.T) {
	testutil.SkipIfShort(t)
	one, rng := share(t, "TENURE_NET_PAIRS", 2500)
	for _, o := range operations {
		t.Run(o.name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(rng.Uint64(), 1))
			t.Parallel()
			requests := o.once(t, 0)
			for i := 1; i <= requests; i++ {
				for _, a := range troubles {
					for after := 1; after <= requests-i+3; after++ {
						for _, b := range troubles {
							if rng.IntN(one) == 0 {
								t.Run(fmt.Sprintf("%s at request %d, %s at %d", a.name, i, b.name, i+after), func(t *testing.T) {
									t.Parallel()
									o.once(t, 0, a.at(i), b.at(i+after))
								})
							}
						}
					}
				}
			}
		})
	}
}

// A short overload that the servers report ends no tenure, because the adapter backs off and retries. An overload that lasts
// past the safe deadline cancels the work by that deadline. The test uses the default timings.
func TestOverloadIsNoLoss(t *testing.T) {
	timing := ownership.Timing{Granularity: time.Second}.WithDefaults()
	good := timing.TTL - timing.Granularity - timing.Skew - timing.Margin
	for _, lasts := range []time.Duration{time.Second, 4 * time.Second, good - timing.RenewEvery - time.Second, good + time.Second, good + timing.TTL/2} {
		t.Run(lasts.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				cfg := n.cfg
				cfg.Timing = ownership.Timing{}
				own := n.newOwnership(n.db, cfg)
				held, err := own.Acquire(n.within(time.Minute), "a")
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * timing.RenewEvery)
				work := held.Context()
				began := time.Now()
				var inDoubt atomic.Int64
				context.AfterFunc(work, func() { inDoubt.Store(int64(time.Since(began))) })
				overload := n.c.Inject(cqlfake.Fault{If: ours, Times: -1, Answer: cqlfake.Overloaded})
				time.Sleep(lasts)
				sent := overload.Hits()
				n.c.Heal()
				time.Sleep(timing.RenewEvery + timing.RequestTimeout)
				synctest.Wait()
				if lasts <= good-timing.RenewEvery && held.State() != ownership.Held {
					t.Errorf("after an overload of %v the tenure is %v: %v", lasts, held.State(), held.Err())
				}
				doubt := time.Duration(inDoubt.Load())
				switch short := lasts <= good-timing.RenewEvery; {
				case short && doubt == 0:
				case short || doubt == 0 || doubt > good:
					t.Errorf("an overload of %v put the tenure in doubt after %v; a lease is good for %v", lasts, doubt, good)
				}
				if most := int(lasts/(timing.RequestTimeout/8)) + 12; sent > most {
					t.Errorf("an overload of %v met %d requests, want at most %d", lasts, sent, most)
				}
				t.Logf("overloaded for %v: in doubt after %v (0: never), %d requests meanwhile", lasts, doubt, sent)
			})
		})
	}
}

// A node that has not heard of the tables, as after a schema change that it missed, is
// one node's trouble: what it coordinates goes to others, and no tenure is lost.
func TestNodeWithoutTheSchema(t *testing.T) {
	for i := range 3 {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t)
			n.mustAcquire("a")
			n.c.Inject(cqlfake.Fault{Node: n.c.Nodes()[i], Kind: cqlfake.Everything, If: ours, Times: -1, Err: &cqlfake.Error{
				Code: gocql.ErrCodeInvalid, Message: "table tenure_session does not exist"}})
			time.Sleep(2 * netTTL)
			n.mustAcquire("b")
			n.wantHeld()
		})
	}
}
