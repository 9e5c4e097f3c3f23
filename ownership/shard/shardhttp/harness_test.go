package shardhttp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/ownership/shard/shardhttp"
)

// world is a shard set and an in-memory network, in virtual time. The state of a shard is its owner's name.
type world struct {
	*testing.T
	store *memory.Store
	size  int
	cfg   shardhttp.Config
	load  func() error
	serve func(w http.ResponseWriter, r *http.Request, owner string) error
	runs  atomic.Int64 // calls of serve

	client    *http.Client
	listeners sync.Map // by host:port
	blackHole sync.Map // the addresses to which a dial hangs
	reported  atomic.Pointer[error]
}

func simulate(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // A server lingers before it closes some connections.
		w := &world{T: t, store: memory.NewStore(memory.StoreOptions{}), size: 1, serve: echo}
		w.load = func() error { return nil }
		w.cfg.Key = func(r *http.Request) string { return r.URL.Path }
		w.cfg.OnError = func(_ *http.Request, err error) { w.reported.Store(&err) }
		w.cfg.Transport = w.transport()
		w.client = &http.Client{Transport: w.transport(), Timeout: 10 * time.Minute}
		test(w)
	})
}

// echo answers with the owner's name and the request's body.
func echo(w http.ResponseWriter, r *http.Request, owner string) error {
	body, err := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%s%s", owner, body)
	return err
}

func (w *world) transport() *http.Transport {
	transport := shardhttp.NewTransport()
	transport.DialContext = w.dial
	w.Cleanup(transport.CloseIdleConnections)
	return transport
}

var errNoListener = errors.New("connection refused")

func (w *world) dial(_ context.Context, _, address string) (net.Conn, error) {
	if _, hangs := w.blackHole.Load(address); hangs {
		<-w.Context().Done()
	}
	found, ok := w.listeners.Load(address)
	if !ok {
		return nil, errNoListener
	}
	l := found.(*listener)
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, errNoListener
	}
}

type listener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	close(l.closed)
	return nil
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }

// listen serves new connections to name:80 with handler.
func (w *world) listen(name string, handler http.Handler) *http.Server {
	l := &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
	w.listeners.Store(name+":80", l)
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(l)
	w.Cleanup(func() { server.Close() })
	return server
}

type node struct {
	*shard.Stateful[string]
	store   *memory.Store
	handler http.Handler
	server  *http.Server
}

func (w *world) backend(name string) (shard.Backend, *memory.Store) {
	store := w.store.Client(name)
	backend, err := memory.Shards(store, name)
	testutil.Must(w, err)
	return backend, store
}

// join starts a member and its server. With one shard, the first member keeps it.
func (w *world) join(name string) *node { return w.joinAt(name, name+":80") }

func (w *world) joinAt(name, address string) *node {
	backend, store := w.backend(name)
	member, err := shard.JoinStateful(w.Context(), backend, shard.Config{Name: "set", Size: w.size, Address: address}, shard.Lifecycle[string]{
		Load: func(context.Context, int, *ownership.Tenure) (string, error) { return name, w.load() },
	})
	testutil.Must(w, err)
	w.Cleanup(func() { _ = member.Close(context.Background()) })
	handler, err := shardhttp.NewHandler(member, w.cfg, func(rw http.ResponseWriter, r *http.Request, owner string) error {
		w.runs.Add(1)
		return w.serve(rw, r, owner)
	})
	testutil.Must(w, err)
	n := &node{Stateful: member, store: store, handler: handler, server: w.listen(name, handler)}
	time.Sleep(5 * time.Second)
	return n
}

// pair starts the owner of the only shard, and a member that forwards to it.
func (w *world) pair() (owner, other *node) { return w.join("owner"), w.join("other") }

func (w *world) startProxy() *shard.Router {
	backend, _ := w.backend("proxy")
	router, err := shard.NewRouter(w.Context(), backend, "set")
	testutil.Must(w, err)
	w.Cleanup(func() { _ = router.Close(context.Background()) })
	handler, err := shardhttp.NewProxy(router, w.cfg)
	testutil.Must(w, err)
	w.listen("proxy", handler)
	return router
}

type result struct {
	status int // 0 if there was no response
	header http.Header
	body   string
	took   time.Duration
	err    error
}

func (w *world) request(method, url string, body io.Reader) *http.Request {
	r, err := http.NewRequest(method, url, body)
	testutil.Must(w, err)
	return r
}

func (w *world) send(r *http.Request) result {
	began := time.Now()
	response, err := w.client.Do(r)
	if err != nil {
		return result{took: time.Since(began), err: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return result{status: response.StatusCode, header: response.Header, body: string(body), took: time.Since(began), err: err}
}

func (w *world) post(host string) result {
	return w.send(w.request("POST", "http://"+host+"/key", nil))
}

// expect checks a status, and how often the function has run since the last check.
func (w *world) expect(got result, status int, runs int64) {
	w.Helper()
	ran := w.runs.Swap(0)
	if got.err != nil || got.status != status || ran != runs {
		w.Fatalf("got status %d, body %.80q, error %v and %d runs; want status %d and %d runs", got.status, got.body, got.err, ran, status, runs)
	}
	if (got.header.Get("Retry-After") != "") != (status == http.StatusServiceUnavailable) {
		w.Fatalf("status %d has Retry-After %q", status, got.header.Get("Retry-After"))
	}
}

// expectBody checks that the function has run once, and its answer.
func (w *world) expectBody(got result, body string) {
	w.Helper()
	w.expect(got, http.StatusOK, 1)
	if got.body != body {
		w.Fatalf("got %d bytes, %.80q; want %d bytes, %.80q", len(got.body), got.body, len(body), body)
	}
}

func (w *world) expectTook(got result, least, most time.Duration) {
	w.Helper()
	if got.took < least || got.took > most {
		w.Fatalf("the request took %v; want %v to %v", got.took, least, most)
	}
}
