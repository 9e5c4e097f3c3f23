package s3fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// store sends the small requests. Each method makes one attempt, because a retry inside the SDK would hide that the first
// attempt may have been applied.
type store struct {
	client       *s3.Client
	cfg          Config
	timeout      *ctxutil.Timeout
	stallTimeout *ctxutil.Timeout // See stallGuard.
}

func newStore(client *s3.Client, cfg Config) store {
	return store{client: client, cfg: cfg, timeout: ctxutil.NewTimeout(cfg.Timeout), stallTimeout: ctxutil.NewTimeout(stallTimeouts * cfg.Timeout)}
}

func singleAttempt(o *s3.Options) {
	o.Retryer = aws.NopRetryer{}
	o.RetryMaxAttempts = 0
	keepSessionErrors(o)
}

func (s store) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, s.timeout.Next())
	return ctx, func() {
		s.timeout.Record(time.Since(began))
		cancel()
	}
}

// serverClock follows the clock of the store from one response.
type serverClock struct {
	date     time.Time // It is truncated to a second, so the clock can be that much behind.
	received time.Time
}

func clockOf(response middleware.Metadata) serverClock {
	c := serverClock{received: time.Now()}
	date, ok := awsmiddleware.GetServerTime(response)
	if !ok {
		date = c.received
	}
	c.date = date
	return c
}

func (c serverClock) now() time.Time { return c.date.Add(time.Since(c.received)) }

// version identifies the content of an object. The zero version means that there is no object.
type version struct {
	etag  string
	clock serverClock
}

// get returns the zero version for a missing object.
func (s store) get(ctx context.Context, key string) ([]byte, version, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	out, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.cfg.Bucket, Key: &key}, singleAttempt)
	if isMissing(err) {
		return nil, version{}, nil
	}
	if err != nil {
		return nil, version{}, s.explain(ctx, err, toRead)
	}
	defer out.Body.Close()
	body, err := io.ReadAll(io.LimitReader(out.Body, maxHead))
	if err != nil {
		return nil, version{}, fmt.Errorf("%w: %w", errIncompleteBody, err)
	}
	if aws.ToString(out.ETag) == "" {
		return nil, version{}, errNoETag
	}
	return body, version{*out.ETag, clockOf(out.ResultMetadata)}, nil
}

var errNoETag = ownership.Invalid("the ETag of a response", "missing", "must identify the object", "remove the proxy that drops it")

// storedHead is a head that was read, or is known to be stored. The zero value means that there is none.
type storedHead struct {
	head
	version
}

func (h storedHead) exists() bool { return h.etag != "" }

func (s store) getHead(ctx context.Context, f folder) (storedHead, error) {
	body, v, err := s.get(ctx, f.head())
	if err != nil || v.etag == "" {
		return storedHead{}, err
	}
	h, err := decodeHead(f.head(), body)
	return storedHead{h, v}, err
}

// putResult is the result of one conditional put.
type putResult struct {
	version
	err error
	// unknown is set if the put failed, but may have been applied or may yet be.
	unknown bool
	server  string // The Server header of the response.
}

// put replaces the object that has the ETag, or creates the object if the ETag is empty.
func (s store) put(ctx context.Context, key, etag string, body []byte) putResult {
	in := s.putInput(key, body)
	if etag == "" {
		in.IfNoneMatch = aws.String("*")
	} else {
		in.IfMatch = &etag
	}
	return s.send(ctx, in)
}

func (s store) putInput(key string, body []byte) *s3.PutObjectInput {
	return &s3.PutObjectInput{
		Bucket:       &s.cfg.Bucket,
		Key:          &key,
		Body:         bytes.NewReader(body),
		ContentType:  aws.String("application/json"),
		CacheControl: aws.String("no-store"),
	}
}

func (s store) send(ctx context.Context, in *s3.PutObjectInput) putResult {
	if ctx.Err() != nil {
		return putResult{err: context.Cause(ctx)}
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	var sender sendRecorder
	out, err := s.client.PutObject(ctx, in, singleAttempt, sender.install)
	res := putResult{server: sender.server}
	switch {
	case err != nil:
		res.err = s.explain(ctx, err, toReplace)
		res.unknown = sender.sent && mayHaveApplied(err)
	case aws.ToString(out.ETag) == "":
		res.err = errNoETag
		res.unknown = true
	default:
		res.version = version{*out.ETag, clockOf(out.ResultMetadata)}
	}
	return res
}

// listed is an object of a listing.
type listed struct {
	id  string        // The key without the listed prefix.
	age time.Duration // At least, by the store's clock.
}

// list yields the objects directly under a prefix, in no order. It retries each request with retry.
func (s store) list(ctx context.Context, prefix string, retry func(func() error) error) iter.Seq2[listed, error] {
	return func(yield func(listed, error) bool) {
		pages := s3.NewListObjectsV2Paginator(s.client, &s3.ListObjectsV2Input{Bucket: &s.cfg.Bucket, Prefix: &prefix, Delimiter: aws.String("/")})
		for pages.HasMorePages() {
			var page *s3.ListObjectsV2Output
			err := retry(func() (err error) {
				ctx, cancel := s.bounded(ctx)
				defer cancel()
				page, err = pages.NextPage(ctx, singleAttempt)
				return s.explain(ctx, err, toList)
			})
			if err != nil {
				yield(listed{}, err)
				return
			}
			date := clockOf(page.ResultMetadata).date
			for _, o := range page.Contents {
				entry := listed{id: strings.TrimPrefix(aws.ToString(o.Key), prefix)}
				if o.LastModified != nil { // It can be truncated to a second.
					entry.age = date.Sub(*o.LastModified) - time.Second
				}
				if !yield(entry, nil) {
					return
				}
			}
		}
	}
}

// maxDelete is S3's limit for one request.
const maxDelete = 1000

// deleteAll returns how many of the keys may be left, and why. A key that does not exist is no error.
func (s store) deleteAll(ctx context.Context, prefix string, ids []string) (left int, _ error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	objects := make([]types.ObjectIdentifier, len(ids))
	for i, id := range ids {
		objects[i].Key = aws.String(prefix + id)
	}
	in := &s3.DeleteObjectsInput{Bucket: &s.cfg.Bucket, Delete: &types.Delete{Objects: objects, Quiet: aws.Bool(true)}}
	out, err := s.client.DeleteObjects(ctx, in, singleAttempt)
	if err != nil {
		return len(ids), s.explain(ctx, err, toDelete)
	}
	for _, e := range out.Errors { // The request succeeds even if every key fails.
		if code := aws.ToString(e.Code); code != codeNoSuchKey {
			left++
			err = fmt.Errorf("deleting %s: %w", aws.ToString(e.Key), &smithy.GenericAPIError{Code: code, Message: aws.ToString(e.Message)})
		}
	}
	return left, s.explain(ctx, err, toDelete)
}

var errIncompleteBody = errors.New("the response ended early")
