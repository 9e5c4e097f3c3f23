//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/ownershiptest"
)

// The suite that every Ownership passes, on real brokers. The group chooses the
// owner, which is what declining Contends says; the clock cannot be set from outside
// of package kafka, whose own tests suspend.
func TestOwnership(t *testing.T) {
	var shared *bed
	t.Run("brokers", func(t *testing.T) { shared = newBed(t, suiteSlots) }) // its own client ends with it
	if shared == nil {
		t.Skip("left out: there are no brokers")
	}
	ownershiptest.Run(t, ownershiptest.Harness{
		New: func(t *testing.T) ownershiptest.Authority {
			g := &suiteGroup{bed: *shared, used: map[string]bool{}}
			g.cfg.Group, g.admin = unique("suite"), g.connect(t)
			g.createClaims(t)
			return g.start
		},
		Timing: ownership.Timing{TTL: 4500 * time.Millisecond},
		Declines: []ownershiptest.Capability{
			ownershiptest.Contends, ownershiptest.Suspends, ownershiptest.Faults, ownershiptest.Revokes, ownershiptest.AcquiresMany,
		},
		Packages: []string{"github.com/tenure-go/tenure/kafka"}, // not kgo: the test itself has a client
	})
}

// suiteSlots is enough for the test that wants the most.
const suiteSlots = 300

// suiteGroup is an authority of the suite: a group of its own on the shared topic.
type suiteGroup struct {
	bed
	mu        sync.Mutex
	processes []*suiteProcess
	used      map[string]bool
}

type suiteProcess struct {
	*kafka.Ownership
	line line
}

func (g *suiteGroup) start(s ownershiptest.Spec) (*ownershiptest.Process, error) {
	p := &suiteProcess{}
	cfg := g.cfg
	cfg.Owner, cfg.Timing, cfg.Hooks = s.Owner, s.Timing, s.Hooks
	cfg.AllowShortSession = true // tests choose their own
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var err error
	p.Ownership, err = kafka.New(ctx, cfg, append(append([]kgo.Opt{}, g.opts...), kgo.Dialer(p.line.dial))...)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	g.processes = append(g.processes, p)
	g.mu.Unlock()
	return &ownershiptest.Process{
		Ownership: p, Cut: p.line.cut, Heal: p.line.heal,
		Drop:     func(ctx context.Context) error { return g.drop(ctx, access.Of(p).MemberID()) },
		Assigned: func(ctx context.Context) (string, error) { return g.assigned(ctx, p) },
	}, nil
}

// drop makes the group forget a process: somebody leaves in its name.
func (g *suiteGroup) drop(ctx context.Context, member string) error {
	cl, err := kgo.NewClient(g.opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = g.cfg.Group
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID = member
	req.Members = append(req.Members, m)
	_, err = req.RequestWith(ctx, cl)
	return err
}

// assigned returns a slot of p that was not returned before, when the group has
// settled: every slot is assigned to a process that can be reached and is not closed,
// and each has its share.
func (g *suiteGroup) assigned(ctx context.Context, p *suiteProcess) (string, error) {
	for ctx.Err() == nil {
		if groups, err := g.admin.DescribeGroups(ctx, g.cfg.Group); err == nil {
			if slot, ok := g.pick(groups[g.cfg.Group], p); ok {
				return slot, nil
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	return "", fmt.Errorf("the group does not settle: %w", context.Cause(ctx))
}

func (g *suiteGroup) pick(group kadm.DescribedGroup, p *suiteProcess) (string, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	running := map[string]bool{}
	for _, x := range g.processes {
		if id := access.Of(x).MemberID(); id != "" && !x.line.isDead() {
			running[id] = true
		} else if id == "" && !x.line.isDead() && !closed(x) {
			return "", false // it is about to join
		}
	}
	if group.State != "Stable" || len(group.Members) != len(running) {
		return "", false
	}
	total, mine := 0, []string{}
	for _, m := range group.Members {
		a, ok := m.Assigned.AsConsumer()
		if !ok || !running[m.MemberID] {
			return "", false
		}
		slots := 0
		for _, topic := range a.Topics {
			for _, i := range topic.Partitions {
				slots++
				if m.MemberID == access.Of(p).MemberID() {
					mine = append(mine, fmt.Sprintf("%s/%d", topic.Topic, i))
				}
			}
		}
		if slots < suiteSlots/len(running) {
			return "", false
		}
		total += slots
	}
	if total != suiteSlots {
		return "", false
	}
	for _, slot := range mine {
		if !g.used[slot] {
			g.used[slot] = true
			return slot, true
		}
	}
	return "", false
}

// closed reports whether a process was closed.
func closed(p *suiteProcess) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := p.TryAcquire(ctx, "x/0")
	return errors.Is(err, ownership.ErrClosed)
}

// line is a process's network: it can be cut, so that nothing arrives and nobody is
// told. heal lets new connections through and resets the old ones.
type line struct {
	mu     sync.Mutex
	dead   bool
	healed chan struct{}
	dialer testutil.Dialer
}

func (l *line) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for {
		l.mu.Lock()
		dead, healed := l.dead, l.healed
		l.mu.Unlock()
		if !dead {
			break
		}
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	conn, err := l.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &lineConn{Conn: conn, l: l}, nil
}

func (l *line) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dead {
		l.dead, l.healed = true, make(chan struct{})
	}
}

func (l *line) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead {
		l.dialer.Disconnect()
		l.dead = false
		close(l.healed)
	}
}

func (l *line) isDead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dead
}

type lineConn struct {
	net.Conn
	l *line
}

func (c *lineConn) Write(b []byte) (int, error) {
	if c.l.isDead() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *lineConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.l.isDead() {
			return n, err
		}
	}
}
