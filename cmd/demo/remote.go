package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// Workers can run elsewhere, in containers of their own, say: they come to the demo by
// TCP, and both speak the messages of protocol.go there. Each introduces itself first, by
// a line with its name and its host's. Such a worker reaches the servers without a relay,
// and is paused by whoever runs it, so all that the demo knows is that it is silent.

// guest is a worker that runs elsewhere, as the parent sees it.
type guest struct {
	net.Conn
	in          *bufio.Reader
	name, place string
}

// lobby is where workers wait until a round has them.
type lobby struct {
	listener net.Listener
	came     chan guest
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
}

func newLobby(address string) (*lobby, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--workers: %w", err)
	}
	l := &lobby{listener: listener, came: make(chan guest)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			l.work.Go(func() { l.meet(conn) })
		}
	})
	return l, nil
}

// close sends away who still waits.
func (l *lobby) close() {
	l.cancel()
	l.listener.Close()
	l.work.Wait()
}

func (l *lobby) meet(conn net.Conn) {
	g := guest{Conn: impatient{conn}, in: bufio.NewReader(conn)}
	_ = conn.SetReadDeadline(time.Now().Add(dialTimeout))
	first, err := g.in.ReadString('\n')
	_ = conn.SetReadDeadline(time.Time{})
	g.name, g.place, _ = strings.Cut(strings.TrimSpace(first), " ")
	if err == nil && workerNames.MatchString(g.name) {
		select {
		case l.came <- g:
			return
		case <-l.ctx.Done():
		}
	}
	conn.Close()
}

// silence is how long a worker that reports every reportEvery may say nothing.
const silence = 2 * time.Second

// receive has workers in a round until ctx ends. Then it asks all to leave, and returns
// when they have.
func (r *round) receive(ctx context.Context, l *lobby) {
	type seat struct {
		guest
		left chan struct{}
	}
	here := map[string]seat{}
	for {
		select {
		case g := <-l.came:
			if old, ok := here[g.name]; ok {
				if c := r.condition(g.name); c == joining || c == running { // two of one name would put each other out for ever
					_ = json.NewEncoder(g).Encode(childConfig{})
					g.Close()
					continue
				}
				old.Close() // it may be gone without a word
				<-old.left
			}
			s := seat{g, make(chan struct{})}
			here[g.name] = s
			go func() {
				defer close(s.left)
				defer g.Close()
				r.host(g)
			}()
		case <-ctx.Done():
			for _, s := range here {
				_, _ = io.WriteString(s, quit+"\n") // who is gone has left
			}
			late := time.AfterFunc(closeTimeout, func() {
				for _, s := range here {
					s.Close()
				}
			})
			defer late.Stop()
			for _, s := range here {
				<-s.left
			}
			return
		}
	}
}

// host listens to a worker until it has left, and notes when it is silent.
func (r *round) host(g guest) {
	r.board.update(func(s *state, now int64) {
		if w := s.worker(g.name); w != nil {
			w.Place, w.Condition = g.place, joining
		} else {
			s.Workers = append(s.Workers, workerState{Name: g.name, Place: g.place, Condition: joining})
		}
		s.say(now, entry{Kind: kindNote, Who: g.name, Text: fmt.Sprintf("%s joins from %s", g.name, g.place)})
	})
	defer r.board.update(func(s *state, now int64) {
		s.gone(now, g.name)
		for i := range s.Faults {
			if f := &s.Faults[i]; f.Worker == g.name && f.To == 0 {
				f.To = now
			}
		}
	})
	if json.NewEncoder(g).Encode(childConfig{access: r.access, Name: g.name}) != nil {
		return
	}
	events := make(chan event)
	go func() {
		defer close(events)
		for in := json.NewDecoder(g.in); ; {
			var e event
			if in.Decode(&e) != nil {
				return
			}
			events <- e
		}
	}()
	quiet := time.NewTimer(2 * connectTimeout) // it reports from the moment when it is connected
	defer quiet.Stop()
	for {
		select {
		case e, ok := <-events:
			if !ok {
				return
			}
			if r.condition(g.name) == unheard {
				r.struck(g.name, running, "responds again", "")
			}
			quiet.Reset(silence)
			r.board.hear(g.name, e)
		case <-quiet.C:
			r.struck(g.name, unheard, "is SILENT: it is paused or disconnected", "")
		}
	}
}

// Workers elsewhere come back after every round, until ctx ends; then what they own is
// released. The demo need not be there yet.
func join(ctx context.Context, address, name string, out io.Writer) {
	place, err := os.Hostname()
	if err != nil {
		place = "unknown host"
	}
	for said := ""; ctx.Err() == nil; {
		err := visit(ctx, address, name, place)
		if text := fmt.Sprint(err); err != nil && text != said && ctx.Err() == nil {
			fmt.Fprintf(out, "%s: %s; trying again\n", name, text)
			said = text
		}
		_ = sleep(ctx, time.Second/2)
	}
}

// visit is a worker in one round.
func visit(ctx context.Context, address, name, place string) error {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	waiting := context.AfterFunc(ctx, func() { conn.Close() })
	in := bufio.NewReader(conn)
	if _, err := fmt.Fprintf(conn, "%s %s\n", name, place); err != nil {
		return err
	}
	cfg, err := readConfig(in)
	if !waiting() || errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return nil // the demo, or this worker, ends before a round has begun
	}
	if err != nil {
		return err
	}
	if cfg.Name != name {
		return fmt.Errorf("the demo at %s has a worker %s already; choose another --name", address, name)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return attend(ctx, cfg, work, in, impatient{conn}, cancel)
}

// impatient is a connection that ends when the other side does not read.
type impatient struct{ net.Conn }

func (c impatient) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(dialTimeout))
	n, err := c.Conn.Write(p)
	if err != nil {
		c.Close() // half a line may have gone
	}
	return n, err
}

// slow is a connection on which payments take their time, after the library's last check
// and before they leave this process. So a worker that is paused at any moment has nearly
// always a write under way, which comes late.
type slow struct{ net.Conn }

const underWay = 500 * time.Millisecond

func (c slow) Write(p []byte) (int, error) {
	if !ofPayment.Match(p) {
		return c.Conn.Write(p)
	}
	p = bytes.Clone(p) // a whole frame, so that others can overtake it
	time.AfterFunc(underWay, func() { _, _ = c.Conn.Write(p) })
	return len(p), nil // who waits for the answer learns of a broken connection
}

// SetWriteDeadline sets none: a pause can be longer than any.
func (c slow) SetWriteDeadline(time.Time) error { return nil }
