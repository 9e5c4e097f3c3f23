package probation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
)

const ttl = 15 * time.Second

// world has one trusted member, unless a test replaces the group.
type world struct {
	*testing.T
	store failingStore

	mu    sync.Mutex
	live  []*process
	group Group
}

// failingStore refuses writes during an outage. Reads succeed, as they do from Kafka's local copy of the log.
type failingStore struct {
	hint.Memory
	outage atomic.Bool
}

func (s *failingStore) PutHint(ctx context.Context, h hint.Hint) error {
	if s.outage.Load() {
		return context.DeadlineExceeded
	}
	return s.Memory.PutHint(ctx, h)
}

type process struct {
	*Probation
	owner    ownership.Owner
	admitted chan struct{}
	crash    func()
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		test(&world{T: t, group: Group{Members: []ownership.Owner{{Name: "trusted"}}}})
	})
}

func (w *world) setGroup(g Group) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.group = g
}

func (w *world) start(name string) *process {
	p := &process{owner: ownership.NewOwner(name), admitted: make(chan struct{})}
	var err error
	p.Probation, err = Begin(w.Context(), Config{
		Store:  &w.store,
		Self:   p.owner,
		Timing: ownership.Timing{}.WithDefaults(),
		Admit:  func() { close(p.admitted) },
		Warn:   func(error) {},
		Group: func(context.Context) (Group, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.group, nil
		},
	})
	if err != nil {
		w.Fatal(err)
	}
	if !p.Waits() {
		close(p.admitted)
	}
	for _, other := range w.live {
		other.Notice()
	}
	w.live = append(w.live, p)
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() { p.Run(ctx) })
	p.crash = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
	return p
}

func (w *world) crashAfter(name string, d time.Duration) {
	p := w.start(name)
	time.Sleep(d)
	p.crash()
}

// wantWait waits for the admission, which may be late by one poll.
func (w *world) wantWait(p *process, want time.Duration) {
	w.Helper()
	<-p.admitted
	if got := time.Since(p.started); got < want || got > want+time.Second {
		w.Errorf("%s waited %v, want %v", p.owner.Name, got, want)
	}
}

func TestWaitAfterOneCrash(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{4 * time.Second: ttl, 20 * time.Second: 2 * ttl, 100 * time.Second: 2 * ttl, 3 * time.Minute: 0} {
		inWorld(t, func(w *world) {
			w.crashAfter("a", age)
			w.wantWait(w.start("other"), 0)
			w.wantWait(w.start("a"), want)
		})
	}
}

func TestWaitGrowsWhileWorkCrashesTheProcess(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, seconds := range []time.Duration{0, 15, 30, 60, 120, 240, 300, 300} {
			p := w.start("a")
			w.wantWait(p, seconds*time.Second)
			time.Sleep(2 * time.Second)
			p.crash()
		}
	})
}

// The repaired process must not pay for the number of crashes, and their hints must not accumulate.
func TestWaitDoesNotGrowWithCrashesDuringIt(t *testing.T) {
	inWorld(t, func(w *world) {
		for range 50 {
			w.crashAfter("a", 4*time.Second)
		}
		p := w.start("a")
		w.wantWait(p, ttl)
		p.crash()
		if records, _ := p.read(w.Context()); len(records) != 1 {
			w.Errorf("%d hints", len(records))
		}
	})
}

func TestNoWaitAfterACleanExit(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.start("a")
		p.crash()
		p.End(w.Context())
		w.wantWait(w.start("a"), 0)
	})
}

func TestCrashIsForgottenAfterACleanRunWithAnOutage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.crashAfter("a", 20*time.Second)
		p := w.start("a")
		w.store.outage.Store(true)
		time.Sleep(time.Minute)
		w.store.outage.Store(false)
		time.Sleep(5 * time.Second)
		p.crash()
		p.End(w.Context())
		w.wantWait(w.start("a"), 0)
	})
}

func TestCrashIsForgottenIfAnOutageEndsJustBeforeTheExit(t *testing.T) {
	inWorld(t, func(w *world) {
		w.crashAfter("a", 20*time.Second)
		p := w.start("a")
		w.store.outage.Store(true)
		time.Sleep(time.Minute)
		p.crash()
		w.store.outage.Store(false)
		p.End(w.Context())
		w.wantWait(w.start("a"), 0)
	})
}

func TestLiveProcessesShareAName(t *testing.T) {
	inWorld(t, func(w *world) {
		for range 5 {
			w.wantWait(w.start("a"), 0)
		}
	})
}

func TestLoopThatChangesItsName(t *testing.T) {
	inWorld(t, func(w *world) {
		for i := range 5 {
			w.crashAfter(fmt.Sprint("a", i), 4*time.Second)
		}
		w.wantWait(w.start("last"), ttl)
	})
}

func TestNeededProcessDoesNotWait(t *testing.T) {
	inWorld(t, func(w *world) {
		w.crashAfter("a", 20*time.Second)
		w.setGroup(Group{})
		w.wantWait(w.start("a"), 0)
	})
	inWorld(t, func(w *world) {
		w.crashAfter("a", 20*time.Second)
		w.setGroup(Group{Members: []ownership.Owner{{Name: "sick"}}, Degraded: true})
		w.wantWait(w.start("a"), 3*ttl/2)
	})
}

func TestFleetThatCrashedTogetherRestartsTogether(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.start("a")
		b := w.start("b")
		time.Sleep(20 * time.Second)
		a.crash()
		b.crash()
		w.setGroup(Group{})
		a = w.start("a")
		w.wantWait(a, 0)
		w.setGroup(Group{Members: []ownership.Owner{a.owner}})
		w.wantWait(w.start("b"), 0)
	})
}
