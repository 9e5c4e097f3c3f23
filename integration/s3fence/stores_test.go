//go:build linux

package s3fence_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

// openBehind calls New through an emulated store. The site's Fence is nil after an error.
func openBehind(t *testing.T, store http.RoundTripper, change ...func(*s3fence.Config)) (*site, error) {
	s := &site{TB: t, endpoint: sharedEndpoint(t), link: &link{next: store}, events: new(events)}
	s.plain = newClient(s.endpoint, cluster.S3Writer, store)
	s.cfg = s3fence.Config{Bucket: bucket, Prefix: rand.Text() + "/", Grace: time.Second, Timeout: time.Minute, Hooks: ownership.Hooks{s.events}}
	for _, f := range change {
		f(&s.cfg)
	}
	var err error
	s.Fence, err = s3fence.New(t.Context(), newClient(s.endpoint, cluster.S3Writer, s.link), s.cfg)
	return s, err
}

func newSiteBehind(t *testing.T, store http.RoundTripper, change ...func(*s3fence.Config)) *site {
	t.Helper()
	s, err := openBehind(t, store, change...)
	testutil.Must(t, err)
	return s
}

func inDirectoryBucket(c *s3fence.Config) { c.Bucket = directoryBucketName }

func allowMinIO(c *s3fence.Config) { c.AllowMinIO = true }

// wantNoProbeObjects lists past the emulation.
func (s *site) wantNoProbeObjects() {
	s.Helper()
	keys, err := listKeys(s.Context(), newClient(s.endpoint, cluster.S3Writer, direct), s.cfg.Prefix+"_probe/")
	if err != nil || len(keys) > 0 {
		s.Errorf("the probe has left %v (%v)", keys, err)
	}
}

func TestEveryOperationWorksOnEmulatedStores(t *testing.T) {
	t.Parallel()
	for label, open := range map[string]func(*testing.T) *site{
		"R2":                         func(t *testing.T) *site { return newSiteBehind(t, new(r2)) },
		"R2 counts throttled writes": func(t *testing.T) *site { return newSiteBehind(t, &r2{countsThrottled: true}) },
		"SSE-KMS":                    func(t *testing.T) *site { return newSiteBehind(t, new(randomETags)) },
		"directory bucket":           func(t *testing.T) *site { return newSiteBehind(t, new(directoryBucket), inDirectoryBucket) },
		"MinIO":                      func(t *testing.T) *site { return newSiteBehind(t, named("MinIO", direct.RoundTrip), allowMinIO) },
	} {
		t.Run(label, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			s.wantNoProbeObjects()
			s.useEveryOperation()
		})
	}
}

func (s *site) useEveryOperation() {
	large := strings.Repeat("x", 9<<20) // two parts
	former := s.takeOver(1)
	s.write(former, fence.Accepted, put("a", s.upload(former, "old")))
	s.write(former, fence.Accepted, put("b", s.upload(former, large)))
	w := s.takeOver(2)
	s.write(former, fence.Stale, appendState("late"))

	s.link.once(isUpload, s.link.loseAnswer)
	s.write(w, fence.Accepted, put("a", s.upload(w, "new")))
	s.link.once(isHeadPut, s.link.loseAnswer)
	s.write(w, fence.Accepted, appendState("once"))

	testutil.Await(s, patience, func() error {
		deleted, err := w.CleanUp(s.Context())
		testutil.Must(s, err)
		if deleted != 1 {
			return fmt.Errorf("the clean-up has deleted %d objects, want 1", deleted)
		}
		return nil
	})
	s.wantState("once")
	s.wantContent(s.read(), "a", "new")
	s.wantContent(s.read(), "b", large)
}

func TestOneWritePerSecondIsNoTrouble(t *testing.T) {
	t.Parallel()
	s := newSiteBehind(t, new(r2))
	s.takeOver(1)
	w := s.takeOver(2)
	requests := s.link.requests.Load()
	for range 3 {
		s.write(w, fence.Accepted, appendState("a"))
	}
	if got := s.events.take(); got != "accepted, accepted, accepted" {
		t.Errorf("the hooks got %q", got)
	}
	if n := s.link.requests.Load() - requests; n > 9 {
		t.Errorf("three writes took %d requests", n)
	}
}

func TestABusyOwnerDoesNotKeepATakeoverThrottled(t *testing.T) {
	t.Parallel()
	s := newSiteBehind(t, new(r2))
	former := s.takeOver(1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	accepted := 0
	var writing sync.WaitGroup
	writing.Go(func() {
		for {
			if _, err := former.Write(ctx, appendState("a")); err != nil {
				return
			}
			accepted++
		}
	})
	testutil.Await(t, patience, func() error {
		if len(s.read().State()) == 0 {
			return errors.New("the owner has not written yet")
		}
		return nil
	})
	w, err := s.TakeOverAs(ctx, fence.Stamp{Token: 2}, name)
	writing.Wait()
	testutil.Must(t, err)
	if got := len(w.Snapshot().State()); got != accepted {
		t.Errorf("the new owner sees %d writes of %d", got, accepted)
	}
}

func TestLastingThrottlingIsReportedWithTheStoresMessage(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *s3fence.Config) { c.Timeout = time.Minute })
	w := s.takeOver(1)
	s.link.add(&rule{match: isHeadPut, times: -1, handle: tooManyWrites})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.events.onTrouble = cancel
	verdict, err := w.Write(ctx, appendState("a"))
	wantError(t, err, context.Canceled, throttledMessage)
	if verdict != fence.NotApplied {
		t.Errorf("got %v", verdict)
	}
}

// A proxy repeats a put that was applied, and the next request is denied.
func TestAThrottledRepeatIsNotReportedAsNotApplied(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *s3fence.Config) { c.Timeout = time.Minute })
	w := s.takeOver(1)
	s.link.once(isHeadPut, appliedThen(tooManyWrites))
	s.link.once(anyRequest, refuse(http.StatusForbidden, "AccessDenied"))
	verdict, unknown := w.Write(t.Context(), appendState("a"))
	if verdict != fence.Unknown || !strings.Contains(unknown.Error(), throttledMessage) {
		t.Fatalf("got %v, %v", verdict, unknown)
	}
	if verdict, err := w.Settle(t.Context(), unknown); verdict != fence.Accepted {
		t.Errorf("got %v, %v", verdict, err)
	}
	s.wantState("a")
}

func TestAnInterruptedRetryKeepsTheStoresMessage(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.link.once(anyRequest, refuseWith(http.StatusServiceUnavailable, "SlowDownRead", "Resource requested is unreadable"))
	s.link.once(anyRequest, func(*http.Request) (*http.Response, error) {
		cancel()
		return nil, context.Canceled
	})
	_, err := s.TakeOverAs(ctx, fence.Stamp{Token: 1}, name)
	wantError(t, err, context.Canceled, "Resource requested is unreadable")
}

func TestIfMatchOnAMissingKeyMustBeRefused(t *testing.T) {
	t.Parallel()
	s, err := openBehind(t, named("MinIO", ignoringMissingKeys), allowMinIO)
	wantError(t, err, ownership.ErrInvalid, "If-Match on a missing key is accepted")
	wantError(t, err, ownership.ErrInvalid, "2025-09-06")
	s.wantNoProbeObjects()
}

func TestMinIONeedsConsent(t *testing.T) {
	t.Parallel()
	_, err := openBehind(t, named("MinIO", direct.RoundTrip))
	wantError(t, err, ownership.ErrInvalid, "read quorum")
	wantError(t, err, ownership.ErrInvalid, "2025-10-24 or later and set Config.AllowMinIO")
	newSiteBehind(t, named("MinIO AIStor/S3", direct.RoundTrip))
}

// This is why New refuses MinIO: no response shows that the condition was skipped.
func TestASkippedConditionLosesAnAcceptedWrite(t *testing.T) {
	t.Parallel()
	s := newSiteBehind(t, named("MinIO", direct.RoundTrip), allowMinIO)
	former := s.takeOver(1)
	w := s.takeOver(2)
	s.write(w, fence.Accepted, appendState("lost"))
	s.link.once(isHeadPut, withoutHeaders("If-Match"))
	s.write(former, fence.Accepted, appendState("late"))
	s.wantState("late")
	wantError(t, s.write(w, fence.NotApplied, appendState("next")), s3fence.ErrSuperseded, "")
}

func TestAStoreWithoutConditionalWritesIsRefusedWithItsMessage(t *testing.T) {
	t.Parallel()
	const message = "A header that you provided is not supported here."
	for label, c := range map[string]struct {
		store handler
		want  string
	}{
		"ignores both":          {withoutHeaders("If-Match", "If-None-Match"), "If-None-Match on an existing key is accepted"},
		"ignores If-Match":      {withoutHeaders("If-Match"), "If-Match with an old ETag is accepted"},
		"rejects If-Match":      {only(hasHeader("If-Match"), refuseWith(http.StatusBadRequest, "NotImplemented", message)), message},
		"rejects If-None-Match": {only(hasHeader("If-None-Match"), refuseWith(http.StatusBadRequest, "InvalidArgument", message)), message},
		"lacks If-Match":        {only(hasHeader("If-Match"), refuseWith(http.StatusNotImplemented, "NotImplemented", message)), message},
		"fails If-Match":        {only(hasHeader("If-Match"), refuseWith(http.StatusPreconditionFailed, "PreconditionFailed", message)), message},
	} {
		t.Run(label, func(t *testing.T) {
			s, err := openBehind(t, c.store)
			wantError(t, err, ownership.ErrInvalid, c.want)
			wantError(t, err, ownership.ErrInvalid, "use a store with conditional writes")
			s.wantNoProbeObjects()
		})
	}
}

func TestGoogleCloudStorageIsNamedWhateverFailsFirst(t *testing.T) {
	t.Parallel()
	for want, store := range map[string]handler{
		"SignatureDoesNotMatch: Access denied.": refuseWith(http.StatusForbidden, "SignatureDoesNotMatch", "Access denied."),
		"on an existing key is accepted":        withoutHeaders("If-Match", "If-None-Match"),
	} {
		_, err := openBehind(t, named("UploadServer", store))
		wantError(t, err, ownership.ErrInvalid, "the store is Google Cloud Storage")
		wantError(t, err, ownership.ErrInvalid, want)
	}
}

func TestADisabledKeyIsNotBlamedOnTheConditions(t *testing.T) {
	t.Parallel()
	_, err := openBehind(t, only(isPut, refuseWith(http.StatusBadRequest, "KMS.DisabledException", "The key is disabled.")))
	if err == nil || errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "The key is disabled.") {
		t.Errorf("got %v", err)
	}
}

func TestNewNamesMissingKMSPermissions(t *testing.T) {
	t.Parallel()
	isGet := func(r *http.Request) bool { return r.Method == http.MethodGet }
	for _, c := range []struct {
		denied        func(*http.Request) bool
		message, want string
	}{
		{isPut, "User: app is not authorized to perform: kms:GenerateDataKey", "allow kms:GenerateDataKey and kms:Decrypt on the bucket's KMS key"},
		{isGet, "User: app is not authorized to perform: kms:Decrypt", "allow kms:Decrypt on the bucket's KMS key"},
		{isPut, "Access Denied", "with SSE-KMS also kms:GenerateDataKey and kms:Decrypt"},
		{isGet, "Access Denied", "with SSE-KMS also kms:Decrypt"},
	} {
		_, err := openBehind(t, only(c.denied, refuseWith(http.StatusForbidden, "AccessDenied", c.message)))
		wantError(t, err, fs.ErrPermission, c.message)
		wantError(t, err, fs.ErrPermission, c.want)
	}
}

func TestADeniedSessionIsNamed(t *testing.T) {
	t.Parallel()
	const message = "No session for this user."
	denied := refuseWith(http.StatusForbidden, "AccessDenied", message)
	s, err := openBehind(t, denied, inDirectoryBucket)
	wantError(t, err, fs.ErrPermission, message+"; allow s3express:CreateSession on the bucket, in the mode ReadWrite")
	_, err = s3fence.Read(t.Context(), s.plain, s.cfg, name)
	wantError(t, err, fs.ErrPermission, message+"; allow s3express:CreateSession on the bucket, in the mode ReadOnly")

	s = newSiteBehind(t, new(directoryBucket), inDirectoryBucket)
	w := s.takeOver(1)
	s.link.once(isCreateSession, denied)
	wantError(t, s.write(w, fence.NotApplied, appendState("a")), fs.ErrPermission, "s3express:CreateSession")
	s.link.once(isCreateSession, denied)
	_, err = w.Upload(t.Context(), strings.NewReader("text"))
	wantError(t, err, fs.ErrPermission, "s3express:CreateSession")
}

func TestAnOutageOfSessionsIsRetried(t *testing.T) {
	t.Parallel()
	s := newSiteBehind(t, new(directoryBucket), inDirectoryBucket)
	w := s.takeOver(1)
	outage := func() { // It outlasts the three attempts of the SDK.
		s.link.add(&rule{match: isCreateSession, times: 3, handle: refuse(http.StatusServiceUnavailable, "SlowDown")})
	}
	outage()
	object := s.upload(w, "text")
	outage()
	s.write(w, fence.Accepted, put("a", object))
	if got := s.events.take(); got != "trouble, accepted" {
		t.Errorf("the hooks got %q", got)
	}
}

func TestAStalledSessionIsRetried(t *testing.T) {
	t.Parallel()
	s := newSiteBehind(t, new(directoryBucket), inDirectoryBucket, func(c *s3fence.Config) { c.Timeout = 3 * time.Second })
	hang := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := s.takeOver(1)
	object := s.upload(w, "text")
	s.link.once(isCreateSession, hang)
	s.write(w, fence.Accepted, put("a", object))
	s.link.once(isCreateSession, hang)
	s.wantContent(w.Snapshot(), "a", "text")
}
