package s3fence

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// An upload buffers its first part, and one more than those in flight.
const (
	partSize      = 8 << 20
	partsInFlight = 4
)

func (s store) newUploader() *transfermanager.Client {
	client := s.transferClient(retryTransfers)
	return transfermanager.New(client, func(o *transfermanager.Options) {
		o.PartSizeBytes = partSize
		o.MultipartUploadThreshold = partSize
		o.Concurrency = partsInFlight
		o.FailTimeout = 5 * time.Second // A cancelled upload still aborts its parts.
		o.RequestChecksumCalculation = client.Options().RequestChecksumCalculation
	})
}

// retryTransfers retries each part for about half a minute. The SDK's three attempts would waste a long upload on a short outage.
func retryTransfers(o *s3.Options) {
	o.RetryMaxAttempts = 0
	o.Retryer = awsretry.NewStandard(func(o *awsretry.StandardOptions) {
		o.MaxAttempts = 12
		o.RateLimiter = ratelimit.None
		o.Retryables = append(o.Retryables, awsretry.IsErrorRetryableFunc(func(err error) aws.Ternary {
			return aws.BoolTernary(isTransient(err)) // The SDK's own list lacks 409 and 429.
		}))
		o.Backoff = awsretry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) {
			return retry.Jitter(min(100*time.Millisecond<<attempt, 4*time.Second)), nil
		})
	})
}

// Upload streams data to a new key, in bounded memory. It retries an outage for about half a minute.
// Readers see the object only after a write has published it with [Change.Put]. That must follow within Config.Grace, or
// CleanUp can delete it.
//
// Upload stops when ctx or the tenure ends, but cannot interrupt a Read of data that blocks. After an error,
// call it again with the data from its start.
func (w *Writer) Upload(ctx context.Context, data io.Reader) (Object, error) {
	if err := w.checkCall(ctx); err != nil {
		return Object{}, err
	}
	if data == nil {
		return Object{}, ownership.Invalid("data", "nil", "must be a reader", "pass an empty reader for an empty object")
	}
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	id := w.stored.Load().term().newUploadID()
	key := w.folder.data() + id
	body := &uploadReader{ctx: ctx, data: data}
	w.uploads.begin(id)
	_, err := w.f.uploader.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: aws.String(w.f.cfg.Bucket), Key: &key, Body: body})
	if err != nil {
		w.uploads.forget([]string{id})
		err = w.f.explain(ctx, err, toUpload)
		return Object{}, fmt.Errorf("uploading to s3://%s/%s: %w", w.f.cfg.Bucket, key, markRecoverable(err))
	}
	w.uploads.finish(id, body.size)
	return Object{Key: key, Size: body.size}, nil
}

// uploadReader counts and limits the data. It also turns a panic into an error, which ends the uploader's goroutines.
type uploadReader struct {
	ctx  context.Context
	data io.Reader
	size int64
}

func (r *uploadReader) Read(p []byte) (n int, err error) {
	if r.ctx.Err() != nil {
		return 0, context.Cause(r.ctx)
	}
	err = usercode.Recover(func() (err error) {
		n, err = r.data.Read(p)
		return err
	})
	r.size += int64(n)
	if r.size > MaxObjectSize {
		return 0, ownership.Invalid("the object", "too large", fmt.Sprintf("must have at most %d bytes", MaxObjectSize), "split it")
	}
	return n, err
}

// uploads is a Writer's uploads that are in progress or may still be published. It is safe for concurrent use.
type uploads struct {
	mu   sync.Mutex
	byID map[string]upload
}

type upload struct {
	size     int64
	finished time.Time // Zero while it is in progress.
}

func (u *uploads) begin(id string) { u.set(id, upload{}) }

func (u *uploads) finish(id string, size int64) { u.set(id, upload{size: size, finished: time.Now()}) }

func (u *uploads) set(id string, state upload) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byID == nil {
		u.byID = map[string]upload{}
	}
	u.byID[id] = state
}

// finished returns the size of an upload that may be published.
func (u *uploads) finished(id string) (int64, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	state := u.byID[id]
	return state.size, !state.finished.IsZero()
}

func (u *uploads) forget(ids []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range ids {
		delete(u.byID, id)
	}
}

// expire forgets the uploads that finished longer ago than grace, and returns the ids of the others.
func (u *uploads) expire(grace time.Duration) map[string]bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	kept := map[string]bool{}
	for id, state := range u.byID {
		if !state.finished.IsZero() && time.Since(state.finished) > grace {
			delete(u.byID, id)
		} else {
			kept[id] = true
		}
	}
	return kept
}
