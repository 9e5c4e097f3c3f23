package s3fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
)

// stallTimeouts is how many times Config.Timeout a transfer may make no progress. It is more than one, because the data in
// the socket's buffer is sent without any sign of progress.
const stallTimeouts = 3

// transferClient returns a client for the data of objects.
func (s store) transferClient(options ...func(*s3.Options)) *s3.Client {
	guarded := s3.New(s.client.Options(), s.failOnStall) // This one sends CreateSession.
	return s3.New(guarded.Options(), append(options, keepSessionErrors)...)
}

// failOnStall ends a request that makes no progress. The SDK has no such timeout, so a dead connection would keep an
// owner's work waiting for ever while its lease is renewed.
func (s store) failOnStall(o *s3.Options) {
	o.HTTPClient = stallGuard{next: o.HTTPClient, timeout: s.stallTimeout}
}

type stallGuard struct {
	next    s3.HTTPClient
	timeout *ctxutil.Timeout
}

// stallError is a timeout, so the SDK retries its request.
type stallError time.Duration

func (e stallError) Error() string {
	return fmt.Sprintf("the transfer made no progress for %v", time.Duration(e).Round(time.Millisecond))
}

func (stallError) Timeout() bool { return true }

func (g stallGuard) Do(request *http.Request) (*http.Response, error) {
	limit := g.timeout.Next()
	ctx, cancel := context.WithCancelCause(request.Context())
	stall := func() {
		g.timeout.Record(limit)
		cancel(stallError(limit))
	}
	sending, sent := context.WithCancel(context.Background())
	defer sent()
	timer := time.AfterFunc(limit, func() {
		if sending.Err() == nil { // The transport can read the body after the response has come.
			stall()
		}
	})
	defer timer.Stop()
	request = request.WithContext(ctx)
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = requestBody{request.Body, timer, limit}
	}
	response, err := g.next.Do(request)
	if err != nil {
		cancel(nil)
		return nil, stallOr(ctx, err)
	}
	response.Body = responseBody{response.Body, ctx, cancel, stall, limit}
	return response, nil
}

func stallOr(ctx context.Context, err error) error {
	if stall, ok := errors.AsType[stallError](context.Cause(ctx)); ok && err != nil && err != io.EOF {
		return stall
	}
	return err
}

// requestBody restarts the timer whenever the transport asks for more data.
type requestBody struct {
	io.ReadCloser
	timer *time.Timer
	limit time.Duration
}

func (b requestBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	return b.ReadCloser.Read(p)
}

// responseBody limits each Read, so the caller may pause between two.
type responseBody struct {
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	stall  func()
	limit  time.Duration
}

func (b responseBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.limit, b.stall)
	defer timer.Stop()
	n, err := b.body.Read(p)
	return n, stallOr(b.ctx, err)
}

func (b responseBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
