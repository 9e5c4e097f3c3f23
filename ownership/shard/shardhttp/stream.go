package shardhttp

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership/shard"
)

// A move waits for the running requests, and a stream never returns by itself. So when its shard stops accepting requests:
//
//  1. The stream's context ends. A response that is only known to be flushed may be finite, so it first gets flushedGrace.
//  2. After closeGrace, its reads and writes fail. The function may ignore its context, or its client may have stopped reading.
//  3. A response that was cut off is aborted, so that it does not look complete. Server-sent events need no end.
const (
	flushedGrace = time.Second
	closeGrace   = 500 * time.Millisecond
)

const eventStreamType = "text/event-stream"

var errStreamEnded = errors.New("the stream has ended, because its shard moves or reloads")

func isEventStream(response http.Header) bool {
	return strings.HasPrefix(response.Get("Content-Type"), eventStreamType)
}

// asksForEvents recognizes a stream that has not sent its first event yet.
func asksForEvents(r *http.Request) bool {
	return r.Method == http.MethodGet && r.Header.Get("Accept") == eventStreamType
}

// sendNoEvents ends such a stream. A browser would not reconnect after any other response.
func sendNoEvents(w http.ResponseWriter) {
	w.Header().Set("Content-Type", eventStreamType)
	w.WriteHeader(http.StatusOK)
}

// stream ends a request that has turned out to be long-lived.
type stream struct {
	request  context.Context // from Do
	cancel   context.CancelCauseFunc
	response http.ResponseWriter

	once     sync.Once
	events   bool
	stop     func() // Ends the watch, and waits for it.
	ended    atomic.Bool
	hijacked atomic.Bool
}

// newStream returns the context for the user's function. Call close when that function has returned.
func newStream(request context.Context, w http.ResponseWriter) (context.Context, *stream) {
	ctx, cancel := context.WithCancelCause(request)
	return ctx, &stream{request: request, cancel: cancel, response: w}
}

// begin records that the response is a stream.
func (s *stream) begin(events bool) {
	s.once.Do(func() {
		s.events = events
		grace := flushedGrace
		if events {
			grace = 0
		}
		s.stop = s.watch(grace, s.failIO)
	})
}

func (s *stream) failIO() {
	if !s.hijacked.Load() {
		failIO(s.response)
	}
}

// watch applies rules 1 and 2.
func (s *stream) watch(grace time.Duration, force func()) (stop func()) {
	moving, unlink := shard.UntilMove(context.WithoutCancel(s.request))
	stopWatcher := after(moving, func(open context.Context) {
		if retry.Sleep(open, grace) != nil {
			return
		}
		s.ended.Store(true)
		s.cancel(errStreamEnded)
		if retry.Sleep(open, closeGrace) == nil {
			force()
		}
	})
	return func() {
		stopWatcher()
		unlink()
	}
}

// hijack watches a connection until it is closed. The function may return before that, and leave the connection to a goroutine that
// would go on serving the old state.
func (s *stream) hijack(conn net.Conn) net.Conn {
	s.hijacked.Store(true)
	return &hijackedConn{Conn: conn, stop: s.watch(0, func() { _ = conn.Close() })}
}

func (s *stream) close() {
	s.once.Do(func() {})
	if s.stop != nil {
		s.stop()
	}
	s.cancel(nil)
}

// isCutOff applies rule 3, after close.
func (s *stream) isCutOff() bool { return s.ended.Load() && !s.events && !s.hijacked.Load() }

// explains reports whether the function's error only says that its stream was ended.
func (s *stream) explains(err error) bool {
	if !s.ended.Load() || errors.Is(err, shard.ErrReload) || writeguard.NeedsReload(err) {
		return false
	}
	for _, ended := range []error{errStreamEnded, context.Canceled, os.ErrDeadlineExceeded, net.ErrClosed} {
		if errors.Is(err, ended) {
			return true
		}
	}
	return false
}

type hijackedConn struct {
	net.Conn
	stop func()
}

func (c *hijackedConn) Close() error {
	defer c.stop()
	return c.Conn.Close()
}

// NetConn returns the server's connection, as for a *tls.Conn.
func (c *hijackedConn) NetConn() net.Conn { return c.Conn }
