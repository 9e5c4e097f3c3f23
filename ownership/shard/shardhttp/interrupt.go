package shardhttp

import (
	"context"
	"io"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// after calls f in a goroutine when event ends. stop cancels the context of f and waits for it, because a ResponseWriter must not
// be used once its handler has returned.
func after(event context.Context, f func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	returned := make(chan struct{})
	prevent := context.AfterFunc(event, func() {
		defer close(returned)
		f(ctx)
	})
	return func() {
		cancel()
		if prevent() {
			close(returned)
		}
		<-returned
	}
}

// failIO makes the reads and writes of a request fail. No context interrupts one that waits for the client.
func failIO(w http.ResponseWriter) {
	for ; w != nil; w = wrappedWriter(w) {
		response := http.NewResponseController(w)
		if response.SetWriteDeadline(time.Now()) == nil {
			_ = response.SetReadDeadline(time.Now())
			return
		}
	}
}

// wrappedWriter returns the writer inside that of a middleware, or nil. Many only embed it, and have no Unwrap.
func wrappedWriter(w http.ResponseWriter) http.ResponseWriter {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return wrapper.Unwrap()
	}
	wrapper := reflect.Indirect(reflect.ValueOf(w))
	if wrapper.Kind() != reflect.Struct {
		return nil
	}
	field, found := wrapper.Type().FieldByName("ResponseWriter")
	if !found {
		return nil
	}
	embedded, err := wrapper.FieldByIndexErr(field.Index)
	if err != nil || !embedded.CanInterface() {
		return nil
	}
	inner, _ := embedded.Interface().(http.ResponseWriter)
	return inner
}

// transfers counts the running reads and writes of a request.
type transfers struct{ running atomic.Int32 }

func (t *transfers) begin() { t.running.Add(1) }

func (t *transfers) end() { t.running.Add(-1) }

// failWhenBlocked calls failIO once the request waits for its client. A request that does not can still send its response.
func (t *transfers) failWhenBlocked(ctx context.Context, w http.ResponseWriter) {
	for retry.Sleep(ctx, watchInterval) == nil {
		if t.running.Load() > 0 {
			failIO(w)
			return
		}
	}
}

type countedBody struct {
	io.ReadCloser
	transfers *transfers
}

func (b countedBody) Read(p []byte) (int, error) {
	b.transfers.begin()
	defer b.transfers.end()
	return b.ReadCloser.Read(p)
}

// Close reads the rest of the body.
func (b countedBody) Close() error {
	b.transfers.begin()
	defer b.transfers.end()
	return b.ReadCloser.Close()
}
