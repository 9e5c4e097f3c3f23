package shardhttp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/shard"
)

// streamKind is a way to write a long-lived response.
type streamKind struct {
	header  http.Header // of the request
	serve   func(http.ResponseWriter, *http.Request) error
	aborted bool // The client must see an error.
}

func sendEvents(ctx context.Context, w http.ResponseWriter, contentType string) error {
	w.Header().Set("Content-Type", contentType)
	for retry.Sleep(ctx, 170*time.Millisecond) == nil {
		fmt.Fprint(w, "data: 1\n\n")
		if err := http.NewResponseController(w).Flush(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// upgraded reads a hijacked connection until it fails.
func upgraded(run func(read func())) streamKind {
	return streamKind{header: http.Header{"Connection": {"Upgrade"}, "Upgrade": {"chat"}}, serve: func(w http.ResponseWriter, _ *http.Request) error {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return err
		}
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
		run(func() {
			defer conn.Close()
			_, _ = io.Copy(io.Discard, conn)
		})
		return nil
	}}
}

var streamKinds = map[string]streamKind{
	"events": {serve: func(w http.ResponseWriter, r *http.Request) error {
		return sendEvents(r.Context(), w, "text/event-stream")
	}},
	"events without a context": {aborted: true, serve: func(w http.ResponseWriter, _ *http.Request) error {
		return sendEvents(context.Background(), w, "text/event-stream")
	}},
	"no event yet": {header: http.Header{"Accept": {"text/event-stream"}}, serve: func(_ http.ResponseWriter, r *http.Request) error {
		return retry.Sleep(r.Context(), time.Hour)
	}},
	"lines": {aborted: true, serve: func(w http.ResponseWriter, r *http.Request) error {
		_ = sendEvents(r.Context(), w, "application/x-ndjson")
		return nil
	}},
	"long poll": {serve: func(w http.ResponseWriter, r *http.Request) error {
		ctx, cancel := shard.UntilMove(r.Context())
		defer cancel()
		<-ctx.Done()
		w.WriteHeader(http.StatusNoContent)
		return nil
	}},
	"upgrade":                upgraded(func(read func()) { read() }),
	"upgrade in a goroutine": upgraded(func(read func()) { go read() }),
}

// subscribe returns when the stream has run for a while.
func (w *world) subscribe(host string, kind streamKind) <-chan result {
	w.serve = func(rw http.ResponseWriter, r *http.Request, _ string) error { return kind.serve(rw, r) }
	r := w.request("GET", "http://"+host+"/key", nil)
	if kind.header != nil {
		r.Header = kind.header.Clone()
	}
	ended := make(chan result, 1)
	go func() { ended <- w.send(r) }()
	time.Sleep(5 * time.Second)
	if len(ended) > 0 {
		w.Fatalf("the stream has ended early: %+v", <-ended)
	}
	return ended
}

// shutDown does what the guide's program does, and returns how long that takes.
func (w *world) shutDown(n *node) time.Duration {
	w.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(w.Context(), 20*time.Second)
	defer cancel()
	testutil.Must(w, errors.Join(n.Drain(ctx), n.server.Shutdown(ctx), n.Close(ctx)))
	return time.Since(began)
}

// move returns how long the owner's shard accepts no requests when it moves.
func (w *world) move(from, to *node) time.Duration {
	var stopped time.Time
	testutil.Must(w, from.Do(w.Context(), 0, func(ctx context.Context, _ string) error {
		go from.Drain(w.Context())
		ctx, cancel := shard.UntilMove(ctx)
		defer cancel()
		<-ctx.Done()
		stopped = time.Now()
		return nil
	}))
	testutil.Await(w, time.Minute, func() error { return to.Do(w.Context(), 0, func(context.Context, string) error { return nil }) })
	return time.Since(stopped)
}

func TestStreamsEndWhenTheMoveBegins(t *testing.T) {
	for name, kind := range streamKinds {
		for _, host := range []string{"owner", "other"} {
			t.Run(name+" through "+host, func(t *testing.T) {
				simulate(t, func(w *world) {
					owner, other := w.pair()
					ended := w.subscribe(host, kind)
					if pause := w.move(owner, other); pause > 2*time.Second {
						w.Errorf("the shard has paused for %v", pause)
					}
					got := <-ended
					w.expectTook(got, 5*time.Second, 8*time.Second)
					if (got.err != nil) != kind.aborted || w.reported.Load() != nil {
						w.Errorf("the client got status %d and %v; an error was reported: %v", got.status, got.err, w.reported.Load() != nil)
					}
				})
			})
		}
	}
}

func TestClientThatStopsReadingDelaysNoMove(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, r *http.Request, _ string) error {
			return streamKinds["lines"].serve(rw, r)
		}
		owner, other := w.pair()
		response, err := w.client.Get("http://owner/key")
		testutil.Must(w, err)
		defer response.Body.Close()
		time.Sleep(time.Second)
		if pause := w.move(owner, other); pause > 2*time.Second {
			w.Errorf("the shard has paused for %v", pause)
		}
	})
}

func TestOrdinaryRequestsKeepTheirDrain(t *testing.T) {
	for _, flushes := range []bool{false, true} {
		for _, leaver := range []string{"owner", "other"} {
			simulate(t, func(w *world) {
				nodes := map[string]*node{"owner": w.join("owner"), "other": w.join("other")}
				ended := w.subscribe("other", streamKind{serve: func(rw http.ResponseWriter, r *http.Request) error {
					if flushes {
						rw.Header().Set("Content-Length", "4")
						rw.(http.Flusher).Flush()
					}
					err := retry.Sleep(r.Context(), 18*time.Second)
					fmt.Fprint(rw, "done")
					return err
				}})
				w.shutDown(nodes[leaver])
				w.expectBody(<-ended, "done")
			})
		}
	}
}

func TestForwardedStreamsDoNotHoldUpAShutdown(t *testing.T) {
	for name, limit := range map[string]time.Duration{"events": 3, "lines": 3, "no event yet": 3, "long poll": 19} {
		simulate(t, func(w *world) {
			_, other := w.pair()
			ended := w.subscribe("other", streamKinds[name])
			if took := w.shutDown(other); took > limit*time.Second {
				w.Errorf("%s: the shutdown took %v", name, took)
			}
			if got := <-ended; (got.err != nil) != streamKinds[name].aborted {
				w.Errorf("%s: the client got status %d and %v", name, got.status, got.err)
			}
		})
	}
}

func TestWaitingRequestsDoNotHoldUpAShutdown(t *testing.T) {
	for _, serial := range []bool{false, true} {
		for members, limit := range map[int]time.Duration{1: 5 * time.Second, 2: 19 * time.Second} {
			simulate(t, func(w *world) {
				w.cfg.Serial = serial
				var loads atomic.Int32
				w.load = func() error {
					if loads.Add(1) > 1 {
						<-w.Context().Done()
					}
					return nil
				}
				owner := w.join("owner")
				if members > 1 {
					w.join("other")
				}
				ended := make(chan result, 1)
				time.AfterFunc(time.Second, func() { ended <- w.post("owner") })
				if took := w.shutDown(owner); took > limit {
					w.Errorf("with %d members, the shutdown took %v", members, took)
				}
				w.expect(<-ended, http.StatusServiceUnavailable, 0)
			})
		}
	}
}

// logged is the ResponseWriter of a middleware without Unwrap.
type logged struct {
	http.ResponseWriter
	http.Flusher
}

func TestStalledClientsDoNotHoldUpAShutdown(t *testing.T) {
	const get = "GET /key HTTP/1.1\r\nHost: any\r\n\r\n"
	for name, c := range map[string]struct {
		request string
		serve   func(http.ResponseWriter, *http.Request, string) error
	}{
		"upload": {"POST /key HTTP/1.1\r\nHost: any\r\nContent-Length: 10\r\n\r\nhalf", echo},
		"download": {get, func(w http.ResponseWriter, _ *http.Request, _ string) error {
			_, _ = w.Write(make([]byte, 1<<14))
			time.Sleep(500 * time.Millisecond)
			_, err := w.Write(make([]byte, 1<<20))
			return err
		}},
		"events": {get, func(w http.ResponseWriter, r *http.Request, _ string) error { return streamKinds["events"].serve(w, r) }},
	} {
		for _, host := range []string{"owner", "other"} {
			t.Run(name+" through "+host, func(t *testing.T) {
				simulate(t, func(w *world) {
					w.serve = c.serve
					n := map[string]*node{"owner": w.join("owner"), "other": w.join("other")}[host]
					n.server = w.listen(host, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
						n.handler.ServeHTTP(&logged{rw, rw.(http.Flusher)}, r)
					}))
					conn, err := w.dial(w.Context(), "tcp", host+":80")
					testutil.Must(w, err)
					defer conn.Close()
					fmt.Fprint(conn, c.request)
					// The client reads the start. ReverseProxy's first flush would otherwise wait for a mutex, which stops virtual time.
					testutil.Must(w, conn.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
					_, _ = io.Copy(io.Discard, conn)
					time.Sleep(time.Second)
					w.shutDown(n)
				})
			})
		}
	}
}
