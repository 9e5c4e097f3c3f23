package shardhttp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

// onEachSerialHost runs a test with requests to the owner, and again with requests that are forwarded.
func onEachSerialHost(t *testing.T, test func(w *world, host string)) {
	for _, host := range []string{"owner", "other"} {
		t.Run(host, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.cfg.Serial = true
				w.pair()
				test(w, host)
			})
		})
	}
}

// sleep takes as long as the request's query says.
func sleep(w http.ResponseWriter, r *http.Request, owner string) error {
	d, _ := time.ParseDuration(r.URL.RawQuery)
	time.Sleep(d)
	return echo(w, r, owner)
}

// start sends a request until it blocks. The result waits for the response.
func (w *world) start(url string, body io.Reader) (wait func() result) {
	done := make(chan result, 1)
	r := w.request("POST", url, body)
	go func() { done <- w.send(r) }()
	synctest.Wait()
	return func() result { return <-done }
}

func TestSerialNeedsDoKey(t *testing.T) {
	cfg := shardhttp.Config{Key: func(*http.Request) string { return "" }, Serial: true}
	_, err := shardhttp.NewHandler(new(shard.Member), cfg, func(http.ResponseWriter, *http.Request, *ownership.Tenure) error { return nil })
	if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "JoinStateful") {
		t.Errorf("got %v", err)
	}
}

func TestSerialRequestsKeepTheirOrder(t *testing.T) {
	onEachSerialHost(t, func(w *world, host string) {
		w.serve = sleep
		var waits []func() result
		for _, to := range []string{"owner", host, "owner", host} {
			waits = append(waits, w.start("http://"+to+"/key?3s", nil))
		}
		w.expectTook(w.start("http://"+host+"/other-key", nil)(), 0, 0)
		for i, wait := range waits {
			took := time.Duration(i+1) * 3 * time.Second
			w.expectTook(wait(), took, took)
		}
	})
}

func TestMaxWaitBoundsTheWaitForATurn(t *testing.T) {
	onEachSerialHost(t, func(w *world, host string) {
		w.serve = sleep
		first := w.start("http://"+host+"/key?1m", nil)
		w.runs.Store(0)
		got := w.post(host)
		w.expect(got, http.StatusServiceUnavailable, 0)
		w.expectTook(got, shardhttp.DefaultMaxWait, shardhttp.DefaultMaxWait+time.Second)
		w.expect(first(), http.StatusOK, 0)
	})
}

func TestAWaitingForwardFollowsItsShard(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Serial = true
		w.serve = sleep
		owner, _ := w.pair()
		first := w.start("http://owner/key?1m", nil)
		w.runs.Store(0)
		second := w.start("http://other/key", strings.NewReader("!"))
		owner.store.Cut()
		w.expectBody(second(), "other!")
		first()
	})
}

func TestAHungRequestDoesNotHoldItsKeyAfterAMove(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Serial = true
		w.serve = sleep
		owner, _ := w.pair()
		hung := w.start("http://owner/key?10m", nil)
		w.runs.Store(0)
		waiting := w.start("http://owner/key", strings.NewReader("!"))
		owner.store.Cut()
		time.Sleep(20 * time.Second)
		owner.store.Heal()
		w.expectBody(waiting(), "other!")
		hung()
	})
}

func TestHangUpDoesNotCancelASerialRequest(t *testing.T) {
	onEachSerialHost(t, func(w *world, host string) {
		cancelled := make(chan error)
		w.serve = func(_ http.ResponseWriter, r *http.Request, _ string) error {
			time.Sleep(time.Minute)
			cancelled <- r.Context().Err()
			return nil
		}
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		w.send(w.request("POST", "http://"+host+"/key", nil).WithContext(ctx))
		testutil.Must(w, <-cancelled)
	})
}

func TestStalledClientsHoldNoTurn(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Serial = true
		w.join("owner")
		large := strings.Repeat("x", 2<<20)
		for _, sent := range []string{"a part", large[1:], large} { // The last client does not read its response.
			conn, err := w.dial(w.Context(), "tcp", "owner:80")
			testutil.Must(w, err)
			var sending sync.WaitGroup
			sending.Go(func() {
				fmt.Fprintf(conn, "POST /key HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(large), sent)
			})
			synctest.Wait()
			w.runs.Store(0)
			w.expectBody(w.post("owner"), "owner")
			conn.Close()
			sending.Wait()
		}
	})
}

func TestSerialLimitsTheBody(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Serial = true
		owner := w.join("owner")
		for _, body := range []io.Reader{bytes.NewReader(make([]byte, 16<<20+1)), io.MultiReader(bytes.NewReader(make([]byte, 16<<20+1)))} {
			response := httptest.NewRecorder()
			owner.handler.ServeHTTP(response, httptest.NewRequest("POST", "/key", body))
			w.expect(result{status: response.Code}, http.StatusRequestEntityTooLarge, 0)
		}
	})
}

func TestSerialPassesTheResponseOn(t *testing.T) {
	onEachSerialHost(t, func(w *world, host string) {
		w.serve = func(rw http.ResponseWriter, _ *http.Request, _ string) error {
			rw.Header().Set("Trailer", "Sum")
			rw.WriteHeader(http.StatusCreated)
			rw.Header().Set("Sum", "7")
			_, err := io.WriteString(rw, "body")
			return err
		}
		response, err := w.client.Get("http://" + host + "/key")
		testutil.Must(w, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		testutil.Must(w, err)
		got := []string{response.Status, string(body), response.Header.Get("Sum"), response.Trailer.Get("Sum")}
		if !slices.Equal(got, []string{"201 Created", "body", "", "7"}) {
			w.Errorf("got %q", got)
		}
	})
}

func TestSerialErrorReplacesOnlyASuccess(t *testing.T) {
	onEachSerialHost(t, func(w *world, host string) {
		for written, want := range map[int]int{http.StatusOK: http.StatusInternalServerError, http.StatusConflict: http.StatusConflict} {
			w.serve = func(rw http.ResponseWriter, _ *http.Request, _ string) error {
				rw.WriteHeader(written)
				return shard.ErrUnavailable
			}
			w.expect(w.post(host), want, 1)
		}
	})
}

func TestAWriteThatMayHaveAppliedGives502(t *testing.T) {
	for _, serial := range []bool{false, true} {
		simulate(t, func(w *world) {
			w.cfg.Serial = serial
			w.pair()
			for _, failure := range []error{ownership.ErrUnknown, writeguard.ErrNotVisible} {
				w.serve = func(http.ResponseWriter, *http.Request, string) error { return failure }
				w.expect(w.post("other"), http.StatusBadGateway, 1)
			}
		})
	}
}
