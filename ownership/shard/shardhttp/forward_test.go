package shardhttp_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestOwnerSeesTheClientsRequest(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, r *http.Request, _ string) error {
			body, err := io.ReadAll(r.Body)
			r.Header.Del("Content-Length") // An empty body is forwarded without it.
			fmt.Fprintln(rw, r.Method, r.Host, r.RequestURI, r.URL, r.Header, r.ContentLength, r.TransferEncoding, string(body), r.Trailer)
			return err
		}
		owner, other := w.pair()
		for name, n := range map[string]*node{"owner": owner, "other": other} {
			w.listen(name, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
				rw.Header().Set("Access-Control-Allow-Origin", "*")
				http.StripPrefix("/api", n.handler).ServeHTTP(rw, r)
			}))
		}
		for _, c := range []struct {
			method, target, body string
			trailer              bool
		}{
			{"GET", "/api/a%2Fb//c/../d?x=1;y=%zz&a", "", false},
			{"POST", "/api/key?", "", false},
			{"PUT", "/api/key", "body", false},
			{"PUT", "/api/key", "body", true},
		} {
			send := func(host string) result {
				r := w.request(c.method, "http://"+host+c.target, strings.NewReader(c.body))
				r.Host = "example.com"
				r.Header.Set("X-Forwarded-For", "192.0.2.1")
				r.Header.Set("X-Forwarded-Proto", "https")
				if c.trailer {
					r.ContentLength = -1
					r.Trailer = http.Header{"Sum": {"1"}}
				}
				return w.send(r)
			}
			direct := send("owner")
			w.expect(direct, http.StatusOK, 1)
			forwarded := send("other")
			if forwarded.body != direct.body || fmt.Sprint(forwarded.header) != fmt.Sprint(direct.header) {
				w.Errorf("forwarded: %+v\ndirect: %+v", forwarded, direct)
			}
			w.expect(forwarded, http.StatusOK, 1)
		}
	})
}

func TestAddressWithPath(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, r *http.Request, _ string) error { return echo(rw, r, r.RequestURI) }
		w.joinAt("owner", "http://owner/internal/")
		w.startProxy()
		w.expectBody(w.post("proxy"), "/internal/key")
	})
}

func TestStreamedResponseAndTrailer(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, _ *http.Request, _ string) error {
			rw.Header().Set("Trailer", "Sum")
			fmt.Fprint(rw, "a")
			rw.(http.Flusher).Flush()
			time.Sleep(time.Minute)
			fmt.Fprint(rw, "b")
			rw.Header().Set("Sum", "2")
			return nil
		}
		w.pair()
		began := time.Now()
		response, err := w.client.Get("http://other/key")
		testutil.Must(w, err)
		defer response.Body.Close()
		_, err = io.ReadFull(response.Body, make([]byte, 1))
		testutil.Must(w, err)
		first := time.Since(began)
		rest, err := io.ReadAll(response.Body)
		if first > time.Second || err != nil || string(rest) != "b" || response.Trailer.Get("Sum") != "2" {
			w.Errorf("first byte after %v, then %q, trailer %v, error %v", first, rest, response.Trailer, err)
		}
	})
}

// slowWriter stands for a slow client. It does not block in Write, where ReverseProxy holds a mutex, because a goroutine
// that waits for a mutex stops virtual time.
type slowWriter struct {
	http.ResponseWriter
	wait func()
}

func (w slowWriter) WriteHeader(status int) {
	w.wait()
	w.ResponseWriter.WriteHeader(status)
}

// A former owner's response is not cut off while it is the client that is slow.
func TestSlowClientOutlastsMove(t *testing.T) {
	simulate(t, func(w *world) {
		body := strings.Repeat("a", 1<<20)
		owner, other := w.pair()
		w.listen("owner", http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
			w.runs.Add(1)
			fmt.Fprint(rw, body)
		}))
		move := func() {
			if err := owner.Drain(w.Context()); err != nil {
				w.Error(err)
			}
			time.Sleep(10 * time.Second)
		}
		w.listen("other", http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			other.handler.ServeHTTP(slowWriter{rw, move}, r)
		}))
		w.expectBody(w.post("other"), body)
	})
}

func TestUpgrade(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve = func(rw http.ResponseWriter, _ *http.Request, _ string) error {
			conn, _, err := rw.(http.Hijacker).Hijack()
			if err != nil {
				return err
			}
			defer conn.Close()
			fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_, err = io.CopyN(conn, conn, 4)
			return err
		}
		w.pair()
		r := w.request("GET", "http://other/key", nil)
		r.Header.Set("Connection", "Upgrade")
		r.Header.Set("Upgrade", "echo")
		response, err := w.client.Transport.RoundTrip(r)
		testutil.Must(w, err)
		defer response.Body.Close()
		fmt.Fprint(response.Body.(io.Writer), "ping")
		answer := make([]byte, 4)
		if _, err := io.ReadFull(response.Body, answer); err != nil || string(answer) != "ping" {
			w.Errorf("got %q: %v", answer, err)
		}
	})
}

func TestHTTP2BetweenMembers(t *testing.T) {
	bodies(t, func(w *world, body string, reader io.Reader) {
		transport := w.transport()
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
		w.cfg.Transport = transport
		w.load = func() error {
			time.Sleep(15 * time.Second)
			return nil
		}
		w.pair()
		w.expectBody(w.send(w.request("POST", "http://other/key", reader)), "owner"+body)
		w.expect(w.send(w.request("HEAD", "http://other/key", nil)), http.StatusOK, 1)
		w.serve = func(http.ResponseWriter, *http.Request, string) error { panic(http.ErrAbortHandler) }
		w.expect(w.send(w.request("GET", "http://other/key", nil)), http.StatusBadGateway, 1)
	})
}
