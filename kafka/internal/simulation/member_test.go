package simulation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

const (
	maxMembers   = 5 // No plan has fewer partitions, so every member must get work.
	restartDelay = 2 * sec
)

// A member is one process of the service.
type member struct {
	w      *world
	name   string // Unique in the run.
	owner  string // The name that it gives Tenure.
	cancel context.CancelFunc

	started bool // Its client, Worker or shard set has opened.
	stopped bool
	crashed bool // A crashed member closes too, so that its goroutines end, but sends and receives nothing.
	exited  bool

	cutUntil        [brokerCount]time.Time
	failsUntil      time.Time
	pausedUntil     time.Time
	wrongClockUntil time.Time

	hadSlowRenewal bool // An overload has delayed a request that its renewals need.

	lastWork time.Time
	lookup   func(partition int) (shard.Route, bool) // Nil unless the service has routes.
}

func (m *member) isCutFrom(broker int) bool {
	return m.crashed || time.Now().Before(m.cutUntil[broker])
}

func (m *member) markStarted() { m.started = true }

func (m *member) address() string { return m.name + ".test:80" }

func (w *world) runningMembers() []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return m.stopped })
}

// startMember starts a process, and restarts it whenever its start fails. An empty owner means a new name.
func (w *world) startMember(owner string) {
	if len(w.runningMembers()) >= maxMembers {
		w.note("FAULT no further member starts, because %d run", maxMembers)
		return
	}
	name := fmt.Sprint("m", len(w.members))
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{w: w, name: name, owner: cmp.Or(owner, name), cancel: cancel}
	w.members = append(w.members, m)
	w.note("FAULT %s starts as %s", m.name, m.owner)
	w.extendFaults(0)
	go func() {
		for {
			err := w.service.runMember(ctx, m)
			w.locked(func() { w.note("%s exits: %v", m.name, err) })
			if retry.Sleep(ctx, restartDelay) != nil {
				break
			}
		}
		w.locked(func() { m.exited = true })
	}()
}

// stop cancels the member's program, and checks that it exits in time. The time counts from the end of its last pause.
func (m *member) stop() {
	m.stopped = true
	m.cancel()
	stoppedAt := time.Now()
	m.w.after(0, func() {
		m.w.poll(untilRunEnds, func() bool { return m.exited || time.Since(later(stoppedAt, m.pausedUntil)) > exitLimit })
		if !m.exited {
			m.w.noteStacks()
			m.w.fail(checkExit, "%s has not closed within %v", m.name, exitLimit)
		}
	})
}

func (m *member) clientOptions() []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(brokerAddresses...), kgo.Dialer(m.dial), kgo.DisableClientMetrics()}
	if m.w.LongTimeouts && m.owner != "" {
		const long = 10 * time.Minute
		opts = append(opts, kgo.RequestTimeoutOverhead(long), kgo.FetchMaxWait(long), kgo.DialTimeout(long), kgo.ConnIdleTimeout(long))
	}
	return opts
}

// config leaves all timeouts at their defaults.
func (m *member) config(group string) kafka.Config {
	shorten := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "help" || a.Key == "owner" {
			return slog.Attr{}
		}
		return a
	}
	logger := slog.New(slog.NewTextHandler(m, &slog.HandlerOptions{ReplaceAttr: shorten}))
	hooks := ownership.Hooks{ownership.NewLogHook(logger), fence.NewLogHook(logger), tenureChecker{m}}
	return kafka.Config{Group: group, Owner: m.owner, Hooks: hooks}
}

// Write adds a line of the member's log to the trace.
func (m *member) Write(line []byte) (int, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if !m.crashed {
		text := strings.TrimSpace(string(line))
		m.w.note("%s logs %s", m.name, text)
		m.w.logLines = append(m.w.logLines, text)
	}
	return len(line), nil
}
