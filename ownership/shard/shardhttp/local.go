package shardhttp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership/shard"
)

// serveFunc is the user's function.
type serveFunc[S any] func(http.ResponseWriter, *http.Request, S) error

func (serve serveFunc[S]) run(ctx context.Context, x *exchange, w http.ResponseWriter, state S) error {
	x.ran = true
	r := x.r.WithContext(ctx)
	defer removeUploads(r, x.r)
	return serve(w, r, state)
}

// local runs requests on this process's member.
type local[S any] struct {
	member Member[S]
	serve  serveFunc[S]
}

func (l local[S]) serveOrLocate(x *exchange) (shard.Route, error) {
	// Do derives the function's context from ctx, so the limit is a timer that stops when the function starts.
	ctx, cancel := context.WithCancelCause(x.r.Context())
	defer cancel(nil)
	limit := time.AfterFunc(time.Until(x.deadline), func() { cancel(errMaxWait) })
	defer limit.Stop()

	w := &statusWriter{ResponseWriter: x.w}
	err := l.member.Do(ctx, x.shard, func(ctx context.Context, state S) error {
		if !limit.Stop() {
			return fmt.Errorf("%w: %w", shard.ErrUnavailable, errMaxWait)
		}
		return l.run(ctx, x, w, state)
	})
	// The function may have called another shard, so the type of its error says nothing about this request.
	if !x.ran {
		return routeOf(err)
	}
	if w.stream.explains(err) {
		err = nil
	}
	x.finish(w.status, err)
	if w.stream.isCutOff() {
		panic(http.ErrAbortHandler)
	}
	if w.stream.ended.Load() && w.status == 0 && err == nil {
		sendNoEvents(x.w)
	}
	return shard.Route{}, nil
}

// run calls the function, and keeps its client from holding up a move. ctx is that of Do.
func (l local[S]) run(ctx context.Context, x *exchange, w *statusWriter, state S) error {
	if x.r.Body != nil && x.r.Body != http.NoBody {
		x.r.Body = countedBody{x.r.Body, &w.transfers}
	}
	defer after(ctx, func(running context.Context) {
		if x.r.Context().Err() == nil { // The member has cancelled the request.
			w.transfers.failWhenBlocked(running, x.w)
		}
	})()
	ctx, w.stream = newStream(ctx, x.w)
	defer w.stream.close()
	if asksForEvents(x.r) {
		w.stream.begin(true)
	}
	return l.serve.run(ctx, x, w, state)
}

// routeOf returns the result of serveOrLocate for a request that the member did not run.
func routeOf(err error) (shard.Route, error) {
	if elsewhere, ok := errors.AsType[*shard.NotOwnerError](err); ok {
		return elsewhere.Route, nil
	}
	return shard.Route{}, err
}

// removeUploads removes the temporary files of a form that was parsed on a copy of the request, which the server cannot see.
func removeUploads(copied, original *http.Request) {
	if copied.MultipartForm != nil && copied.MultipartForm != original.MultipartForm {
		_ = copied.MultipartForm.RemoveAll()
	}
}

// finish completes the response of a function that has returned err. written is its status, or 0 if it wrote nothing.
func (x *exchange) finish(written int, err error) {
	switch {
	case err == nil:
	case written >= http.StatusBadRequest:
		x.cfg.OnError(x.r, err)
	case written != 0:
		x.cfg.OnError(x.r, err)
		panic(http.ErrAbortHandler)
	case writeguard.MayHaveApplied(err):
		x.fail(http.StatusBadGateway, err)
	default:
		x.fail(http.StatusInternalServerError, err)
	}
}

// statusWriter records the status of a response that has begun, and recognizes a stream.
type statusWriter struct {
	http.ResponseWriter
	status    int
	stream    *stream
	transfers transfers
}

func (w *statusWriter) begin(status int) {
	if w.status != 0 {
		return
	}
	w.status = status
	if isEventStream(w.Header()) {
		w.stream.begin(true)
	}
}

func (w *statusWriter) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(p []byte) (int, error) {
	w.begin(http.StatusOK)
	w.transfers.begin()
	defer w.transfers.end()
	return w.ResponseWriter.Write(p)
}

func (w *statusWriter) Flush() { _ = w.FlushError() }

func (w *statusWriter) FlushError() error {
	w.begin(http.StatusOK)
	if w.Header().Get("Content-Length") == "" {
		w.stream.begin(false)
	}
	w.transfers.begin()
	defer w.transfers.end()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffer, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.begin(http.StatusSwitchingProtocols)
		conn = w.stream.hijack(conn)
	}
	return conn, buffer, err
}

// Unwrap is for [http.ResponseController].
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
