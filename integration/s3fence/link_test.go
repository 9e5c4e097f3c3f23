//go:build linux

package s3fence_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// handler answers a request, usually by calling forward.
type handler func(*http.Request) (*http.Response, error)

func (h handler) RoundTrip(r *http.Request) (*http.Response, error) { return h(r) }

// link is the network between a client and the server.
type link struct {
	next     http.RoundTripper // An emulated store, or nil.
	requests atomic.Int64

	mu    sync.Mutex
	rules []*rule
}

// rule handles some of the requests that match.
type rule struct {
	match       func(*http.Request) bool
	skip, times int // A negative times has no limit.
	handle      handler
}

func (l *link) add(r *rule) (remove func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rules = append(l.rules, r)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		r.times = 0
	}
}

// once handles the next request that matches.
func (l *link) once(match func(*http.Request) bool, h handler) {
	l.add(&rule{match: match, times: 1, handle: h})
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	l.requests.Add(1)
	return l.pick(r).RoundTrip(r)
}

func (l *link) pick(request *http.Request) http.RoundTripper {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rules {
		switch {
		case r.times == 0 || !r.match(request):
		case r.skip > 0:
			r.skip--
		default:
			r.times--
			return r.handle
		}
	}
	if l.next != nil {
		return l.next
	}
	return direct
}

// loseAnswer passes a request to the emulated store, and then resets the connection.
func (l *link) loseAnswer(r *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusOK {
		l.once(func(later *http.Request) bool { return isPut(later) && later.URL.Path == r.URL.Path }, l.loseAnswer)
		return response, err
	}
	response.Body.Close()
	return nil, net.ErrClosed
}

func anyRequest(*http.Request) bool { return true }

func isPut(r *http.Request) bool { return r.Method == http.MethodPut }

func isHeadPut(r *http.Request) bool { return isPut(r) && strings.HasSuffix(r.URL.Path, "/head") }

func isUpload(r *http.Request) bool { return isPut(r) && strings.Contains(r.URL.Path, "/data/") }

func isDataListing(r *http.Request) bool {
	return strings.HasSuffix(r.URL.Query().Get("prefix"), "/data/")
}

func isDelete(r *http.Request) bool { return r.URL.Query().Has("delete") }

// detach returns a function that sends the request, as often as it is called and whether or not its client still waits.
func detach(r *http.Request) func() (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body) // It is in memory.
		r.Body.Close()
	}
	r = r.Clone(context.WithoutCancel(r.Context()))
	return func() (*http.Response, error) {
		sent := r.Clone(r.Context())
		if len(body) > 0 {
			sent.Body = io.NopCloser(bytes.NewReader(body))
		}
		response, err := direct.RoundTrip(sent)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		answer, err := io.ReadAll(response.Body)
		response.Body = io.NopCloser(bytes.NewReader(answer))
		return response, err
	}
}

// refuse answers with an error of S3, without sending the request.
func refuse(status int, code string) handler {
	return refuseWith(status, code, "")
}

func refuseWith(status int, code, message string) handler {
	return answer(status, fmt.Sprintf("<Error><Code>%s</Code><Message>%s</Message></Error>", code, message))
}

func answer(status int, body string) handler {
	return func(r *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
	}
}

// strike implements fencetest.Place.Strike.
func (l *link) strike(nth, times int, how fencetest.Failure) *fencetest.Strike {
	hit := make(chan struct{})
	markHit := sync.OnceFunc(func() { close(hit) })
	released := make(chan struct{})
	var executing sync.RWMutex // Each held request has a read lock.
	remove := l.add(&rule{match: anyRequest, skip: nth - 1, times: times, handle: func(r *http.Request) (*http.Response, error) {
		send := detach(r)
		type result struct {
			response *http.Response
			err      error
		}
		answered := make(chan result, 1)
		executing.RLock()
		go func() {
			defer executing.RUnlock()
			var res result
			if how == fencetest.LoseAnswer || how == fencetest.HoldAnswer {
				res.response, res.err = send()
			}
			markHit()
			<-released
			if how == fencetest.HoldRequest {
				res.response, res.err = send()
			}
			if how == fencetest.HoldRequest || how == fencetest.HoldAnswer {
				answered <- res
			}
		}()
		select {
		case res := <-answered:
			return res.response, res.err
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}})
	return &fencetest.Strike{Hit: hit, Release: sync.OnceFunc(func() {
		remove()
		close(released)
		executing.Lock()
		defer executing.Unlock()
	})}
}
