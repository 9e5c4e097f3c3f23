package hostile_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const (
	soakProcesses = 20
	soakTenures   = 10 // of each
	// soakDriverTimeout is for how long the driver waits for a preparation, and all
	// who want the same statement of that node with it.
	soakDriverTimeout = 2 * time.Second
)

// soakTiming is the shortest that there is, or, on a machine that is too busy for
// that, the shortest that does without faults.
var soakTiming ownership.Timing

// soakTimingOf is for a TTL. Closing, at the end, may take its time.
func soakTimingOf(ttl time.Duration) ownership.Timing {
	return ownership.Timing{TTL: ttl, Granularity: time.Second, Drain: limit}.WithDefaults()
}

// The long run: sessions at the shortest TTL there is, a fifth of all answers
// lost, resources changing hands all the time. Tenures are lost, and each loss is
// traced to what was seen of it: on the wire, and by the process.
func TestSoak(t *testing.T) {
	testutil.Soak(t)
	const (
		churned   = 40 // resources that change hands
		perSecond = 10
		loss      = 0.2
		length    = 10 * time.Minute
	)
	b := newBed(t)
	const shortest = 2 * time.Second
	shorter := soakTimingOf(shortest)
	if shorter.TTL -= time.Second; shorter.Validate() == nil {
		t.Fatalf("a TTL of %v would do", shorter.TTL)
	}
	seed := uint64(time.Now().UnixNano())
	rng := rand.New(rand.NewPCG(seed, 1))

	var s *soak // whose processes hold what they want before anything is lost
	for ttl := shortest; ; ttl *= 2 {
		soakTiming = soakTimingOf(ttl)
		t.Logf("seed %d; %+v", seed, soakTiming)
		s = begin(t, b, seed)
		err := s.everythingIsHeld()
		if err == nil {
			break
		}
		s.abandon()
		if ttl > 10*time.Second {
			t.Fatal(err)
		}
	}
	defer s.stop()
	for _, p := range s.processes {
		p.watch(loss)
	}
	began := time.Now()
	tick := time.NewTicker(time.Second / perSecond)
	defer tick.Stop()
	var churning sync.WaitGroup
	for time.Since(began) < length {
		<-tick.C
		p, resource, pause := s.processes[rng.IntN(soakProcesses)], fmt.Sprintf("churned-%d", rng.IntN(churned)), time.Duration(rng.IntN(300))*time.Millisecond
		churning.Go(func() { p.churn(resource, pause) })
	}
	churning.Wait()
	for _, p := range s.processes {
		p.dropping.Remove()
	}
	took := time.Since(began)

	// Everything resolves, and everybody holds again what they want.
	if err := s.everythingIsHeld(); err != nil {
		t.Error(err)
	}
	for _, r := range s.resources() {
		var why error
		if err := until(t.Context(), r+" agrees with the table", func() (bool, error) {
			var err error
			why, err = s.differs(b, r)
			return why == nil, err
		}); err != nil {
			t.Errorf("%v: %v", err, why)
		}
	}
	s.stop()
	s.keeping.Wait()
	for _, p := range s.processes {
		closing, cancel := context.WithTimeout(context.Background(), limit)
		if err := p.Close(closing); err != nil {
			t.Errorf("closing: %v", err)
		}
		cancel()
	}
	for _, r := range s.resources() {
		row, err := b.readGrant(t.Context(), b.single, r)
		if err != nil {
			t.Fatal(err)
		}
		if !row.free() {
			if session, err := b.readSession(t.Context(), b.single, row.session.String()); err != nil || session.alive() {
				t.Errorf("%s: a grant that nobody holds, of the living session %s (%v)", r, row.session, err)
			}
		}
	}
	s.print(took, seed)
}

// soak is what all processes of the run share.
type soak struct {
	t         *testing.T
	processes []*process
	keeping   sync.WaitGroup
	stop      context.CancelFunc // of what is kept
	abandoned bool               // set before stop is called

	mu       sync.Mutex
	current  map[string]*ownership.Tenure // the last one of each resource
	highest  map[string]ownership.Token
	counts   counts
	findings int
}

// begin starts the processes, each of which goes for what it wants to keep.
func begin(t *testing.T, b *bed, seed uint64) *soak {
	t.Helper()
	s := &soak{t: t, current: map[string]*ownership.Tenure{}, highest: map[string]ownership.Token{}}
	for i := range soakProcesses {
		p := &process{soak: s, lossy: rand.New(rand.NewPCG(seed, uint64(i+2)))}
		p.world = b.world(t, func(c *gocql.ClusterConfig) { c.Timeout, c.QueryObserver = soakDriverTimeout, &p.attempts })
		p.owner = own(t, p.session, b.single, fmt.Sprintf("process-%d", i), soakTiming)
		p.events.also = p
		s.processes = append(s.processes, p)
	}
	var ctx context.Context
	ctx, s.stop = context.WithCancel(t.Context())
	for i, p := range s.processes {
		for j := range soakTenures {
			s.keeping.Go(func() { p.keep(ctx, kept(i, j)) })
		}
	}
	return s
}

// abandon ends everything, however it ends.
func (s *soak) abandon() {
	s.abandoned = true
	s.stop()
	s.keeping.Wait()
	for _, p := range s.processes {
		s.keeping.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_ = p.Close(ctx)
		})
	}
	s.keeping.Wait()
}

// everythingIsHeld waits for each resource that is to be kept, one after the other:
// on a busy machine so short a TTL passes unrenewed now and then.
func (s *soak) everythingIsHeld() error {
	ctx, cancel := context.WithTimeoutCause(s.t.Context(), limit, fmt.Errorf("after %v not everything has been held", limit))
	defer cancel()
	for i := range soakProcesses {
		for j := range soakTenures {
			r := kept(i, j)
			if err := until(ctx, r+" is held", func() (bool, error) { return s.holds(r), nil }); err != nil {
				return err
			}
		}
	}
	return nil
}

type counts struct {
	granted, refused, unknown, failed int // attempts on what changes hands
	released, releaseUnknown          int
}

func (s *soak) finding(format string, args ...any) {
	s.findings++
	s.t.Errorf(format, args...)
}

// got records a grant. It checks that no other tenure of the resource is Held, and that the token has increased.
func (s *soak) got(tn *ownership.Tenure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := tn.Resource()
	if before := s.current[r]; before != nil && before.State() == ownership.Held && tn.State() == ownership.Held {
		s.finding("a double grant of %s: tokens %d and %d", r, before.Token(), tn.Token())
	}
	if tn.Token() <= s.highest[r] {
		s.finding("%s: token %d after %d", r, tn.Token(), s.highest[r])
	}
	s.current[r], s.highest[r] = tn, tn.Token()
}

func (s *soak) count(f func(*counts)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.counts)
}

// holds reports whether somebody holds the resource.
func (s *soak) holds(resource string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	tn := s.current[resource]
	return tn != nil && tn.State() == ownership.Held
}

// kept is the name of a resource that one process wants to keep.
func kept(process, i int) string { return fmt.Sprintf("kept-%d-%d", process, i) }

func (s *soak) resources() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []string
	for r := range s.current {
		list = append(list, r)
	}
	return list
}

// differs tells what is wrong if a living session has a grant of which its process
// does not know, or a process a tenure of which the table does not.
func (s *soak) differs(b *bed, resource string) (why, err error) {
	row, err := b.readGrant(s.t.Context(), b.single, resource)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	tn := s.current[resource]
	s.mu.Unlock()
	switch held := tn.State() == ownership.Held; {
	case held && row.held == int64(tn.Token()), !held && row.free():
	case held:
		return fmt.Errorf("token %d is held, and the table says %+v", tn.Token(), row), nil
	default:
		session, err := b.readSession(s.t.Context(), b.single, row.session.String())
		if err == nil && session.alive() {
			why = fmt.Errorf("a grant that nobody holds, of the living session %s", row.session)
		}
		return why, err
	}
	return nil, nil
}

// process is one owner of the soak and everything that was seen of it.
type process struct {
	*soak
	*world
	*owner
	lossy              *rand.Rand // under the network's lock
	dropping, watching *faultproxy.Fault

	trailing sync.Mutex
	since    []renewal // the last of the session
	proven   time.Time // when that which proved it last was first sent
	pending  time.Time // when the one that is under way was; zero: none is
	losses   []loss
	attempts attempts
}

// renewal is one of the process's own, as it saw it.
type renewal struct {
	ended   time.Time
	latency time.Duration
	err     error
	applied bool
}

// watch lets a part of all answers get lost, and records those of sessions that do
// not.
func (p *process) watch(loss float64) {
	p.dropping = p.net.Add(faultproxy.Rule{Ops: "*", Times: -1, Reply: faultproxy.Drop, If: func(faultproxy.Request) bool { return p.lossy.Float64() < loss }})
	p.watching = p.net.Add(faultproxy.Rule{Table: cqlname.SessionTable, Times: -1})
}

// keep holds a resource, again after each loss.
func (p *process) keep(ctx context.Context, resource string) {
	for {
		tn, err := p.Acquire(ctx, resource)
		if err != nil {
			if ctx.Err() == nil {
				p.t.Errorf("%s: %v", resource, err)
			}
			return
		}
		p.got(tn)
		select {
		case <-tn.Done():
			release, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_ = tn.Release(release) // the work has ended
			cancel()
		case <-ctx.Done():
			release, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			// One whose session ends meanwhile is a loss, which its trail must explain.
			if err := tn.Release(release); err != nil && !p.abandoned && tn.State() != ownership.Lost && !errors.Is(err, ownership.ErrExpired) {
				p.t.Errorf("in the end: %v", err)
			}
			return
		}
	}
}

// churn claims a resource and gives it back.
func (p *process) churn(resource string, pause time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	began := time.Now()
	tn, err := p.TryAcquire(ctx, resource)
	if over := time.Since(began) - 10*time.Second; over > 0 {
		p.t.Errorf("%v: TryAcquire returned %v after its context had ended", errHang, over+5*time.Second)
	}
	held := (*ownership.HeldError)(nil)
	switch {
	case errors.As(err, &held):
		p.count(func(c *counts) { c.refused++ })
		if held.Holder.Owner != p.Owner() {
			return
		}
		// Another call of ours has it, and is about to say so.
		if err := until(p.t.Context(), "a tenure of ours with that token", func() (bool, error) {
			p.soak.mu.Lock()
			defer p.soak.mu.Unlock()
			return p.highest[resource] >= held.Holder.Token, nil
		}); err != nil {
			p.t.Errorf("%s: held by somebody else because of our own row: %v: %v", resource, held, err)
		}
		return
	case errors.Is(err, ownership.ErrUnknown):
		p.count(func(c *counts) { c.unknown++ })
		return
	case err != nil:
		p.count(func(c *counts) { c.failed++ })
		return
	}
	p.got(tn)
	p.count(func(c *counts) { c.granted++ })
	time.Sleep(pause) // the work
	release, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := tn.Release(release); err != nil {
		p.count(func(c *counts) { c.releaseUnknown++ })
	} else {
		p.count(func(c *counts) { c.released++ })
	}
}
