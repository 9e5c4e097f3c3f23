//go:build linux

package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// childVariable carries a childSpec to this test's own binary, which is then an owner
// and no test: one that can be stopped and killed for real.
const childVariable = "TENURE_TEST_KAFKA_CHILD"

type childSpec struct {
	Config kafka.Config
	Seeds  []string
	Via    map[string]string // proxies to go through, by the broker behind each
	Copy   *copying          // work for a kafka.Worker; nil: it only owns
	// Pause names the point where the process stops itself, once: the last of some
	// events that follow each other. "0>" is a Produce about to be written, "0<" its
	// answer read but not looked at, by Kafka's api keys; "0t" is a Produce of a
	// transaction; "held" a tenure that has become Held. See copying for those of work.
	Pause []string
}

// A childLine is one line of what a child tells.
type childLine struct {
	Kind        string // transition, look, verdict, ready, failed
	Owner, Slot string
	Token       ownership.Token
	From, To    ownership.State
	At, Until   time.Duration // on the one clock
	Remaining   time.Duration
	Text        string
	Verdict     *copyVerdict
}

// serveAsChild is what the process does: it serves what it is given until its input ends.
func serveAsChild(spec string) {
	var s childSpec
	if err := json.Unmarshal([]byte(spec), &s); err != nil {
		panic(err)
	}
	c := &childSide{Teller: child.NewTeller(), pause: s.Pause, via: s.Via}
	s.Config.Hooks = ownership.Hooks{c}
	begin := c.own
	if s.Copy != nil {
		begin = c.copy
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	own, end, err := begin(ctx, s, kgo.SeedBrokers(s.Seeds...), kgo.DisableClientMetrics(), kgo.Dialer(c.dial))
	cancel()
	if err != nil {
		c.Say(childLine{Kind: "failed", Text: err.Error()})
		os.Exit(1)
	}
	c.Say(childLine{Kind: "ready", Owner: own.Owner().String()})
	go c.look()
	_, _ = io.Copy(io.Discard, os.Stdin)
	ctx, cancel = context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = end(ctx)
}

// own takes every tenure that it is given, and gives it back when it ends.
func (c *childSide) own(ctx context.Context, s childSpec, opts ...kgo.Opt) (*kafka.Ownership, func(context.Context) error, error) {
	own, err := kafka.New(ctx, s.Config, opts...)
	if err != nil {
		return nil, nil, err
	}
	go func() {
		for tn, err := range own.Tenures(context.Background()) {
			if err != nil {
				return
			}
			go func() {
				<-tn.Done()
				_ = tn.Release(context.Background())
			}()
		}
	}()
	return own, own.Close, nil
}

type childSide struct {
	*child.Teller
	mu      sync.Mutex
	pause   []string
	tenures []*ownership.Tenure
	via     map[string]string
}

func (c *childSide) OnTransition(tr ownership.Transition) {
	at := boot()
	c.Say(childLine{Kind: "transition", Owner: tr.Tenure.Owner().String(), Slot: tr.Tenure.Resource(), Token: tr.Tenure.Token(),
		From: tr.From, To: tr.To, At: at, Remaining: tr.Remaining, Text: fmt.Sprint(tr.Cause)})
	if tr.To != ownership.Held {
		return
	}
	c.mu.Lock()
	if !slices.Contains(c.tenures, tr.Tenure) {
		c.tenures = append(c.tenures, tr.Tenure)
	}
	c.mu.Unlock()
	c.passed("held")
}

// passed is called at every event, and stops the process at the one named.
func (c *childSide) passed(event string) {
	c.mu.Lock()
	if len(c.pause) == 0 || c.pause[0] != event {
		c.mu.Unlock()
		return
	}
	c.pause = c.pause[1:]
	stop := len(c.pause) == 0
	c.mu.Unlock()
	if stop { // by way of this very thread, so that it does not run on for a moment
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		_ = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP)
	}
}

// asleep is a gap between two looks that only a stopped process has.
const asleep = time.Second

// look asks all tenures for their state again and again, and tells the answers that
// were the first after a sleep.
func (c *childSide) look() {
	last := boot()
	for {
		c.mu.Lock()
		tenures := slices.Clone(c.tenures)
		c.mu.Unlock()
		slept := boot()-last > asleep
		for _, tn := range tenures {
			before := boot()
			state := tn.State()
			after := boot()
			if slept || after-before > asleep {
				c.Say(childLine{Kind: "look", Slot: tn.Resource(), Token: tn.Token(), To: state, At: before, Until: after})
			}
		}
		last = boot()
		time.Sleep(time.Millisecond)
	}
}

// kin is one child, as its parent sees it.
type kin struct {
	*child.Process
	t     testing.TB
	name  string
	judge *judge

	mu    sync.Mutex
	owner string
	lines []childLine
}

// child starts a child. It is killed with the test, unless it has ended.
func (b *bed) child(t testing.TB, name string, j *judge, pause []string, change func(*kafka.Config)) *kin {
	t.Helper()
	s := childSpec{Config: b.cfg, Seeds: b.cluster.Addresses(), Pause: pause}
	s.Config.Owner = name
	if change != nil {
		change(&s.Config)
	}
	return s.start(t, name, j)
}

func (s childSpec) start(t testing.TB, name string, j *judge) *kin {
	t.Helper()
	k := &kin{t: t, name: name, judge: j}
	k.Process = child.Start(t, name, childVariable, s, k.listen)
	t.Cleanup(k.kill)
	return k
}

func (k *kin) listen(line []byte) {
	var l childLine
	if err := json.Unmarshal(line, &l); err != nil {
		return // what a dying process leaves
	}
	if l.Kind == "transition" {
		k.judge.note(tenureKey{l.Owner, l.Slot, l.Token}, l.From, l.To, l.At, l.Remaining)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if l.Owner != "" {
		k.owner = l.Owner
	}
	k.lines = append(k.lines, l)
}

// told returns the lines of a kind.
func (k *kin) told(kind string) (list []childLine) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, l := range k.lines {
		if l.Kind == kind {
			list = append(list, l)
		}
	}
	return list
}

// thaw lets it run on, and returns the moment before that.
func (k *kin) thaw() time.Duration {
	k.t.Helper()
	at := boot()
	k.Thaw()
	return at
}

// kill ends the process as a crash would.
func (k *kin) kill() {
	k.Kill()
	k.mu.Lock()
	owner := k.owner
	k.mu.Unlock()
	k.judge.died(owner, boot())
}
