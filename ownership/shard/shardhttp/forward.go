package shardhttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/textproto"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// flushInterval is the longest delay of a streamed response that has a Content-Length. Others are flushed at once.
const flushInterval = 50 * time.Millisecond

var errRefused = errors.New("the receiver refused the request, because it does not serve the shard now")

// forward is one attempt to send a request to an owner. Only two results prove that the request did not run:
//
//  1. The receiver refused it.
//  2. The transport asked for a connection and got none. A transport that reports neither proves nothing.
type forward struct {
	x      *exchange
	routes routes
	route  shard.Route
	target *url.URL
	nonce  string

	dialing   atomic.Bool
	connected atomic.Bool
	unsized   atomic.Bool // The response is known to have no length.
	events    atomic.Bool // It is a stream of server-sent events.
	silence   silence
}

func newForward(x *exchange, routes routes, route shard.Route) (*forward, error) {
	target, err := targetURL(route.Address, x.r)
	if err != nil {
		return nil, fmt.Errorf("forwarding shard %d to %q: %w", x.shard, route.Owner, err)
	}
	if x.body == nil {
		x.body, err = bufferBody(x.r)
		if err != nil {
			return nil, err
		}
	}
	return &forward{x: x, routes: routes, route: route, target: target, nonce: newNonce(time.Until(x.deadline))}, nil
}

// send forwards the request. It either sets x.ran and writes the response, or returns why the request did not run.
func (f *forward) send() error {
	ctx, cancel := context.WithCancelCause(f.x.r.Context())
	defer cancel(nil)
	defer f.x.body.recall()
	f.silence.begin()
	f.events.Store(asksForEvents(f.x.r))
	go f.watch(ctx, cancel)
	defer after(f.x.shutdown, func(running context.Context) { f.endStream(running, cancel) })()

	var err error
	proxy := httputil.ReverseProxy{
		Rewrite:        f.rewrite,
		Transport:      roundTripFunc(func(out *http.Request) (*http.Response, error) { return f.roundTrip(ctx, out) }),
		ModifyResponse: f.accept,
		ErrorHandler:   func(_ http.ResponseWriter, _ *http.Request, failure error) { err = failure },
		FlushInterval:  flushInterval,
	}
	proxy.ServeHTTP(f.x.w, f.x.r.WithContext(ctx))
	if err == nil {
		f.x.ran = true
		return nil
	}

	err = fmt.Errorf("forwarding shard %d to %q at %s: %w", f.x.shard, f.route.Owner, f.target.Host, err)
	neverConnected := f.dialing.Load() && !f.connected.Load()
	if errors.Is(err, errRefused) || neverConnected {
		return err
	}
	f.x.ran = true
	if context.Cause(ctx) == errShutdown && asksForEvents(f.x.r) {
		sendNoEvents(f.x.w)
		return nil
	}
	status := http.StatusBadGateway
	if ctx.Err() != nil {
		status = http.StatusGatewayTimeout
	}
	f.x.fail(status, fmt.Errorf("%w: %w", err, ownership.ErrUnknown))
	return nil
}

// rewrite addresses the outgoing request, and restores what ReverseProxy has removed from it.
func (f *forward) rewrite(p *httputil.ProxyRequest) {
	p.Out.URL = f.target
	p.Out.Trailer = p.In.Trailer // The values arrive in this map at the end of the body.
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values, ok := p.In.Header[name]; ok {
			p.Out.Header[name] = values
		}
	}
	p.Out.Header.Set(nonceHeader, f.nonce)
	f.x.body.attach(p.Out)
}

// roundTrip sends out under ctx, with a trace that replaces that of ReverseProxy.
func (f *forward) roundTrip(ctx context.Context, out *http.Request) (*http.Response, error) {
	relay := httptrace.ContextClientTrace(out.Context()).Got1xxResponse
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { f.dialing.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { f.connected.Store(true) },
		Got1xxResponse: func(status int, header textproto.MIMEHeader) error {
			if status == http.StatusContinue {
				return nil // This process's server sends its own if the client expects one.
			}
			return relay(status, header)
		},
	})
	return f.x.cfg.Transport.RoundTrip(out.WithContext(ctx))
}

// accept rejects a refusal, and prepares any other response for the client.
func (f *forward) accept(response *http.Response) error {
	if isRefusal(response, f.nonce) {
		return errRefused
	}
	// Middleware has set its headers in both processes, and ReverseProxy would send both copies.
	for name := range response.Header {
		f.x.w.Header().Del(name)
	}
	if response.StatusCode != http.StatusSwitchingProtocols { // ReverseProxy needs that body's Write method.
		f.silence.end()
		f.events.Store(isEventStream(response.Header))
		f.unsized.Store(response.ContentLength < 0)
		response.Body = watchedBody{response.Body, &f.silence, f.events.Load()}
	}
	return nil
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
