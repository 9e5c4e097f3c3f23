package shardhttp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

func TestMaxWaitBoundsOnlyTheWait(t *testing.T) {
	simulate(t, func(w *world) {
		var ready atomic.Bool
		w.cfg.MaxWait = 3 * time.Second
		w.load = func() error {
			for !ready.Load() {
				time.Sleep(time.Second)
			}
			return nil
		}
		defer ready.Store(true)
		w.serve = func(_ http.ResponseWriter, r *http.Request, _ string) error {
			time.Sleep(time.Minute)
			return r.Context().Err()
		}
		w.pair()
		w.startProxy()
		hosts := []string{"owner", "other", "proxy"}
		for _, host := range hosts {
			got := w.post(host)
			w.expect(got, http.StatusServiceUnavailable, 0)
			w.expectTook(got, 3*time.Second, 4*time.Second)
		}
		ready.Store(true)
		for _, host := range hosts {
			w.expect(w.post(host), http.StatusOK, 1)
		}
	})
}

func TestErrReloadReachesDo(t *testing.T) {
	simulate(t, func(w *world) {
		var loads atomic.Int64
		w.load = func() error {
			loads.Add(1)
			return nil
		}
		w.serve = func(http.ResponseWriter, *http.Request, string) error { return shard.ErrReload }
		w.pair()
		w.expect(w.post("other"), http.StatusInternalServerError, 1)
		time.Sleep(time.Second)
		if loads.Load() != 2 {
			w.Errorf("%d loads; want 2", loads.Load())
		}
	})
}

func TestErrorAfterResponseBegan(t *testing.T) {
	simulate(t, func(w *world) {
		status := http.StatusConflict
		w.serve = func(rw http.ResponseWriter, _ *http.Request, _ string) error {
			rw.WriteHeader(status)
			return errors.New("late")
		}
		w.pair()
		w.expect(w.post("other"), http.StatusConflict, 1)
		status = http.StatusOK
		w.expect(w.post("other"), http.StatusBadGateway, 1)
		if got := w.post("owner"); got.err == nil {
			w.Errorf("the client got a complete response: %+v", got)
		}
	})
}

func TestPlainMember(t *testing.T) {
	simulate(t, func(w *world) {
		var members []*shard.Member
		for _, name := range []string{"owner", "other"} {
			backend, _ := w.backend(name)
			idle := func(context.Context, int, *ownership.Tenure) error { return nil }
			member, err := shard.Join(w.Context(), backend, shard.Config{Name: "set", Size: 1, Address: name}, idle)
			testutil.Must(w, err)
			defer member.Close(w.Context())
			handler, err := shardhttp.NewHandler(member, w.cfg, func(rw http.ResponseWriter, r *http.Request, t *ownership.Tenure) error {
				w.runs.Add(1)
				return echo(rw, r, t.Owner().Name)
			})
			testutil.Must(w, err)
			w.listen(name, handler)
			members = append(members, member)
			w.expectBody(w.post(name), "owner")
		}
		testutil.Must(w, members[0].Drain(w.Context()))
		w.expectBody(w.post("owner"), "other")
	})
}

func TestClosedMemberAnswersAtOnce(t *testing.T) {
	simulate(t, func(w *world) {
		testutil.Must(w, w.join("owner").Close(w.Context()))
		got := w.post("owner")
		w.expect(got, http.StatusServiceUnavailable, 0)
		w.expectTook(got, 0, 0)
	})
}

func TestOwnerWithoutUsableAddress(t *testing.T) {
	for _, address := range []string{"", ":80", "ftp://owner", "a b"} {
		simulate(t, func(w *world) {
			w.joinAt("owner", address)
			w.join("other")
			w.expect(w.post("other"), http.StatusServiceUnavailable, 0)
			if reported := *w.reported.Load(); !errors.Is(reported, ownership.ErrInvalid) {
				w.Errorf("address %q: OnError got %v", address, reported)
			}
		})
	}
}

func TestBodyThatCannotBeForwarded(t *testing.T) {
	simulate(t, func(w *world) {
		w.cfg.Key = func(r *http.Request) string {
			if r.URL.Path == "/consume" {
				_, _ = io.Copy(io.Discard, r.Body)
			}
			return ""
		}
		_, other := w.pair()
		w.listen("other", http.MaxBytesHandler(other.handler, 5))
		w.expect(w.send(w.request("POST", "http://other/consume", strings.NewReader("abc"))), http.StatusInternalServerError, 0)
		w.expect(w.send(w.request("POST", "http://other/key", strings.NewReader("too long"))), http.StatusRequestEntityTooLarge, 0)
	})
}

func TestUploadsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	simulate(t, func(w *world) {
		w.serve = func(_ http.ResponseWriter, r *http.Request, _ string) error { return r.ParseMultipartForm(1) }
		w.pair()
		form := "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"f\"\r\n\r\ncontent\r\n--b--\r\n"
		r := w.request("POST", "http://other/key", strings.NewReader(form))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		w.expect(w.send(r), http.StatusOK, 1)
		if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
			w.Errorf("left %v, error %v", left, err)
		}
	})
}

func TestInvalidArguments(t *testing.T) {
	_, handlerErr := shardhttp.NewHandler[int](nil, shardhttp.Config{MaxWait: -1}, nil)
	_, proxyErr := shardhttp.NewProxy(nil, shardhttp.Config{})
	for err, fields := range map[error][]string{handlerErr: {"member", "serve", "Key", "MaxWait"}, proxyErr: {"router", "Key"}} {
		for _, field := range fields {
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(fmt.Sprint(err), field) {
				t.Errorf("want an invalid %s in: %v", field, err)
			}
		}
	}
}
