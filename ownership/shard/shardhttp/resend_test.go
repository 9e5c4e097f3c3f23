package shardhttp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

const nonceHeader = "Tenure-Forward-V1"

// The connection is a reused one, on which http.Transport would replay some of these requests.
func TestLostResponseIsNotResent(t *testing.T) {
	for _, c := range []struct{ method, header, body string }{
		{"POST", "Other", ""}, {"GET", "Other", ""}, {"POST", "Idempotency-Key", ""}, {"PUT", "Idempotency-Key", "body"},
	} {
		simulate(t, func(w *world) {
			w.pair()
			w.expectBody(w.post("other"), "owner")
			w.serve = func(http.ResponseWriter, *http.Request, string) error { panic(http.ErrAbortHandler) }
			r := w.request(c.method, "http://other/key", strings.NewReader(c.body))
			r.Header.Set(c.header, "1")
			w.expect(w.send(r), http.StatusBadGateway, 1)
		})
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestTransportWithoutTraceIsNotTrusted(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Transport = roundTripFunc(func(*http.Request) (*http.Response, error) {
			w.runs.Add(1)
			return nil, io.ErrUnexpectedEOF
		})
		w.pair()
		w.expect(w.post("other"), http.StatusBadGateway, 1)
	})
}

func TestFunctionCannotRefuse(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, r *http.Request, _ string) error {
			rw.Header().Set(nonceHeader, r.Header.Get(nonceHeader))
			rw.WriteHeader(http.StatusMisdirectedRequest)
			return nil
		}
		w.pair()
		w.expect(w.post("other"), http.StatusMisdirectedRequest, 1)
	})
}

// A function that calls another shard can return the errors of that shard's Do.
func TestFunctionErrorIsNotResent(t *testing.T) {
	for err, status := range map[error]int{
		errors.New("plain"):      http.StatusInternalServerError,
		&shard.NotOwnerError{}:   http.StatusInternalServerError,
		shard.ErrUnavailable:     http.StatusInternalServerError,
		ownership.ErrUnknown:     http.StatusBadGateway,
		&http.MaxBytesError{}:    http.StatusInternalServerError,
		context.DeadlineExceeded: http.StatusInternalServerError,
	} {
		simulate(t, func(w *world) {
			w.serve = func(http.ResponseWriter, *http.Request, string) error { return fmt.Errorf("secret: %w", err) }
			w.pair()
			for _, host := range []string{"owner", "other"} {
				got := w.post(host)
				w.expect(got, status, 1)
				if reported := *w.reported.Swap(nil); strings.Contains(got.body, "secret") || !errors.Is(reported, err) {
					w.Errorf("the client got %q, and OnError got %v", got.body, reported)
				}
			}
		})
	}
}

func TestRefusedConnectionIsRetried(t *testing.T) {
	simulate(t, func(w *world) {
		owner, _ := w.pair()
		testutil.Must(w, owner.server.Close())
		got := w.post("other")
		w.expect(got, http.StatusServiceUnavailable, 0)
		w.expectTook(got, shardhttp.DefaultMaxWait, shardhttp.DefaultMaxWait+time.Second)
		if reported := *w.reported.Load(); !errors.Is(reported, shard.ErrUnavailable) {
			w.Errorf("OnError got %v", reported)
		}
		time.AfterFunc(3*time.Second, func() { w.listen("owner", owner.handler) })
		w.expectBody(w.post("other"), "owner")
	})
}

// bodies have sizes around the limit of the buffer.
func bodies(t *testing.T, test func(w *world, body string, reader io.Reader)) {
	for _, size := range []int{0, 10, 1 << 20, 1<<20 + 1, 3 << 20} {
		body := strings.Repeat("0123456", size/7+1)[:size]
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			simulate(t, func(w *world) { test(w, body, strings.NewReader(body)) })
		})
		t.Run(fmt.Sprint(size, " chunked"), func(t *testing.T) {
			simulate(t, func(w *world) { test(w, body, struct{ io.Reader }{strings.NewReader(body)}) })
		})
	}
}

func TestRefusedBodyIsResent(t *testing.T) {
	bodies(t, func(w *world, body string, reader io.Reader) {
		w.load = func() error {
			time.Sleep(15 * time.Second)
			return nil
		}
		w.pair()
		got := w.send(w.request("POST", "http://other/key", reader))
		w.expectBody(got, "owner"+body)
		w.expectTook(got, 3*time.Second, 7*time.Second)
	})
}

func TestRequestOutlastsCrashAndRunsLocally(t *testing.T) {
	bodies(t, func(w *world, body string, reader io.Reader) {
		owner, _ := w.pair()
		owner.store.Cut()
		testutil.Must(w, owner.server.Close())
		w.expectBody(w.send(w.request("POST", "http://other/key", reader)), "other"+body)
	})
}

func TestPartlySentBodyIsNotResent(t *testing.T) {
	simulate(t, func(w *world) {
		w.pair()
		var refuse sync.Once
		w.listen("owner", http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			refuse.Do(func() {
				rw.Header().Set(nonceHeader, r.Header.Get(nonceHeader))
				rw.WriteHeader(http.StatusMisdirectedRequest)
			})
		}))
		chunked := struct{ io.Reader }{bytes.NewReader(make([]byte, 2<<20))}
		w.expect(w.send(w.request("POST", "http://other/key", chunked)), http.StatusServiceUnavailable, 0)
	})
}

// The owner's address leads to a member that would forward to the same address.
func TestOneHop(t *testing.T) {
	simulate(t, func(w *world) {
		_, other := w.pair()
		depth := make(chan struct{}, 1)
		w.listen("owner", http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			select {
			case depth <- struct{}{}:
				other.handler.ServeHTTP(rw, r)
				<-depth
			default:
				rw.WriteHeader(http.StatusLoopDetected)
			}
		}))
		w.expect(w.post("other"), http.StatusServiceUnavailable, 0)
	})
}

func TestFrozenOwner(t *testing.T) {
	for _, host := range []string{"other", "proxy"} {
		simulate(t, func(w *world) {
			owner, _ := w.pair()
			w.startProxy()
			w.listen("owner", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				w.runs.Add(1)
				<-r.Context().Done()
			}))
			owner.store.Cut()
			got := w.post(host)
			w.expect(got, http.StatusGatewayTimeout, 1)
			w.expectTook(got, 2*time.Second, 22*time.Second)
		})
	}
}

func TestOwnerFreezesInResponse(t *testing.T) {
	simulate(t, func(w *world) {
		owner, _ := w.pair()
		w.listen("owner", http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			rw.(http.Flusher).Flush()
			<-r.Context().Done()
		}))
		owner.store.Cut()
		got := w.post("other")
		w.expectTook(got, 2*time.Second, 22*time.Second)
		if got.err == nil {
			w.Error("the client got a complete response")
		}
	})
}

func TestBlackHole(t *testing.T) {
	simulate(t, func(w *world) {
		owner, _ := w.pair()
		w.blackHole.Store("owner:80", true)
		got := w.post("other")
		w.expect(got, http.StatusServiceUnavailable, 0)
		w.expectTook(got, shardhttp.DefaultMaxWait, shardhttp.DefaultMaxWait+time.Second)

		owner.store.Cut()
		got = w.post("other")
		w.expectBody(got, "other")
		w.expectTook(got, 0, 20*time.Second)
	})
}

func TestRollingDeploy(t *testing.T) {
	simulate(t, func(w *world) {
		w.size = 8
		w.load = func() error {
			time.Sleep(300 * time.Millisecond)
			return nil
		}
		w.serve = func(rw http.ResponseWriter, r *http.Request, owner string) error {
			time.Sleep(20 * time.Millisecond)
			return echo(rw, r, owner)
		}
		old := []*node{w.join("a"), w.join("b")}
		w.join("stays")
		w.startProxy()
		var deploy, requests sync.WaitGroup
		deploy.Go(func() {
			for i, n := range old {
				w.join(fmt.Sprint("new", i))
				if err := errors.Join(n.Drain(w.Context()), n.server.Shutdown(w.Context()), n.Close(w.Context())); err != nil {
					w.Error(err)
				}
			}
		})
		const count = 1000
		for i := range count {
			time.Sleep(20 * time.Millisecond)
			r := w.request("POST", fmt.Sprintf("http://%s/%d", []string{"stays", "proxy"}[i%2], i), nil)
			requests.Go(func() {
				if got := w.send(r); got.status != http.StatusOK {
					w.Errorf("request %d: %+v", i, got)
				}
			})
		}
		deploy.Wait()
		requests.Wait()
		if w.runs.Load() != count {
			w.Errorf("%d requests ran %d times", count, w.runs.Load())
		}
	})
}

// A function that writes nothing has still run.
func TestSilentFunctionRunsOnce(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(http.ResponseWriter, *http.Request, string) error { return nil }
		w.pair()
		w.expect(w.post("other"), http.StatusOK, 1)
	})
}
