//go:build linux

package s3fence_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/tenure-go/tenure/integration/cluster"
)

// The handlers in this file add the documented rules of other stores to SeaweedFS.

// forwardChanged signs a request again after a change, and sends it.
func forwardChanged(r *http.Request, change func(*http.Request)) (*http.Response, error) {
	r = r.Clone(r.Context())
	change(r)
	r.Header.Del("Authorization")
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	writer := aws.Credentials{AccessKeyID: cluster.S3Writer, SecretAccessKey: cluster.S3Writer}
	if err := signer.SignHTTP(r.Context(), writer, r, r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", time.Now()); err != nil {
		return nil, err
	}
	return direct.RoundTrip(r)
}

// withoutHeaders is a store that ignores some headers.
func withoutHeaders(names ...string) handler {
	return func(r *http.Request) (*http.Response, error) {
		return forwardChanged(r, func(r *http.Request) {
			for _, name := range names {
				r.Header.Del(name)
			}
		})
	}
}

// only applies h to the requests that match.
func only(match func(*http.Request) bool, h handler) handler {
	return func(r *http.Request) (*http.Response, error) {
		if match(r) {
			return h(r)
		}
		return direct.RoundTrip(r)
	}
}

func hasHeader(name string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Header.Get(name) != "" }
}

// named sets the Server header of the responses.
func named(server string, h handler) handler {
	return func(r *http.Request) (*http.Response, error) {
		response, err := h(r)
		if err == nil {
			response.Header.Set("Server", server)
		}
		return response, err
	}
}

const throttledMessage = "Reduce your concurrent request rate for the same object."

var tooManyWrites = refuseWith(http.StatusTooManyRequests, "ServiceUnavailable", throttledMessage)

// r2 allows one write or delete of a key per second. A write whose condition fails counts too.
type r2 struct {
	countsThrottled bool // A throttled write starts the second again. The documentation leaves that open.

	mu   sync.Mutex
	last map[string]time.Time
}

var deletedKey = regexp.MustCompile(`<Key>(.*?)</Key>`)

func (s *r2) RoundTrip(r *http.Request) (*http.Response, error) {
	var keys []string
	switch {
	case isPut(r):
		keys = append(keys, r.URL.Path+r.URL.Query().Get("partNumber"))
	case isDelete(r):
		body, _ := io.ReadAll(r.Body) // It is in memory.
		r.Body = io.NopCloser(bytes.NewReader(body))
		for _, match := range deletedKey.FindAllSubmatch(body, -1) {
			keys = append(keys, fmt.Sprintf("/%s/%s", bucket, match[1]))
		}
	}
	if slices.ContainsFunc(keys, s.throttles) {
		return tooManyWrites(r)
	}
	return direct.RoundTrip(r)
}

func (s *r2) throttles(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = map[string]time.Time{}
	}
	throttled := time.Since(s.last[key]) < time.Second
	if !throttled || s.countsThrottled {
		s.last[key] = time.Now()
	}
	return throttled
}

// ignoringMissingKeys applies a put with If-Match to a missing key, like MinIO before 2025-09-06.
var ignoringMissingKeys = only(hasHeader("If-Match"), func(r *http.Request) (*http.Response, error) {
	existing, err := forwardChanged(r, func(r *http.Request) {
		r.Method = http.MethodHead
		r.Header = http.Header{"X-Amz-Content-Sha256": {"UNSIGNED-PAYLOAD"}}
		r.Body = nil
		r.ContentLength = 0
	})
	if err != nil {
		return nil, err
	}
	existing.Body.Close()
	if existing.StatusCode == http.StatusNotFound {
		return withoutHeaders("If-Match")(r)
	}
	return direct.RoundTrip(r)
})

// randomETags gives each put an ETag that does not depend on its content, as SSE-KMS and directory buckets do.
type randomETags struct {
	stored sync.Map // By the ETag that clients see.
	shown  sync.Map // By the stored ETag.
}

// forward also applies change to the request.
func (e *randomETags) forward(r *http.Request, change func(*http.Request)) (*http.Response, error) {
	response, err := forwardChanged(r, func(r *http.Request) {
		change(r)
		if shown := r.Header.Get("If-Match"); shown != "" {
			stored, _ := e.stored.LoadOrStore(shown, `"unknown"`)
			r.Header.Set("If-Match", stored.(string))
		}
	})
	if err != nil || response.Header.Get("ETag") == "" || r.URL.Query().Has("uploadId") {
		return response, err
	}
	stored := response.Header.Get("ETag")
	if isPut(r) {
		shown := `"` + rand.Text() + `"`
		e.stored.Store(shown, stored)
		e.shown.Store(stored, shown)
	}
	if shown, ok := e.shown.Load(stored); ok {
		response.Header.Set("ETag", shown.(string))
	}
	return response, nil
}

func (e *randomETags) RoundTrip(r *http.Request) (*http.Response, error) {
	return e.forward(r, func(*http.Request) {})
}

const directoryBucketName = "tenure--use1-az4--x-s3"

// directoryBucket requires sessions and prefixes that end with a slash, and lists in reverse order.
type directoryBucket struct{ etags randomETags }

func isCreateSession(r *http.Request) bool { return r.URL.Query().Has("session") }

func (d *directoryBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	isListing := query.Has("list-type")
	switch {
	case isCreateSession(r):
		return newSession(r)
	case r.Header.Get("X-Amz-S3session-Token") == "":
		return refuseWith(http.StatusForbidden, "AccessDenied", "The request has no session.")(r)
	case isListing && (!strings.HasSuffix(query.Get("prefix"), "/") || query.Get("delimiter") != "/" || query.Has("start-after")):
		return refuseWith(http.StatusBadRequest, "InvalidRequest", "This listing is not supported.")(r)
	case r.Header.Get("Content-Md5") != "":
		return refuseWith(http.StatusNotImplemented, "NotImplemented", "Content-MD5 is not supported.")(r)
	}
	response, err := d.etags.forward(r, func(r *http.Request) {
		r.URL.Path = strings.Replace(r.URL.Path, directoryBucketName, bucket, 1)
		r.URL.RawPath = ""
		r.Header.Del("X-Amz-S3session-Token")
	})
	if err != nil || !isListing {
		return response, err
	}
	return reversed(r, response)
}

// newSession returns one that has expired, so that every request needs another.
func newSession(r *http.Request) (*http.Response, error) {
	return answer(http.StatusOK, `<CreateSessionResult><Credentials><SessionToken>token</SessionToken><AccessKeyId>key</AccessKeyId>
		<SecretAccessKey>secret</SecretAccessKey><Expiration>2020-01-01T00:00:00Z</Expiration></Credentials></CreateSessionResult>`)(r)
}

var listedObject = regexp.MustCompile(`(?s)<Contents>.*?</Contents>`)

func reversed(r *http.Request, listing *http.Response) (*http.Response, error) {
	defer listing.Body.Close()
	body, err := io.ReadAll(listing.Body)
	if err != nil {
		return nil, err
	}
	objects := listedObject.FindAll(body, -1)
	body = listedObject.ReplaceAllFunc(body, func([]byte) []byte {
		last := objects[len(objects)-1]
		objects = objects[:len(objects)-1]
		return last
	})
	response, err := answer(listing.StatusCode, string(body))(r)
	response.Header = listing.Header
	return response, err
}
