//go:build linux

package s3fence_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/s3fence"
)

// appliedThen sends the request, and answers with h instead.
func appliedThen(h handler) handler {
	return func(r *http.Request) (*http.Response, error) {
		if _, err := detach(r)(); err != nil {
			return nil, err
		}
		return h(r)
	}
}

// sentTwice is a proxy that repeats a request, and so answers a successful put with 412.
func sentTwice(r *http.Request) (*http.Response, error) {
	send := detach(r)
	if _, err := send(); err != nil {
		return nil, err
	}
	return send()
}

func TestFailedPutsApplyOnce(t *testing.T) {
	t.Parallel()
	const resolved = "outcome unknown, trouble, outcome applied, accepted"
	for label, c := range map[string]struct {
		fault  handler
		events string
	}{
		"412 for its own write": {sentTwice, "accepted"},
		"412 for no reason":     {refuse(http.StatusPreconditionFailed, "PreconditionFailed"), "trouble, accepted"},
		"409":                   {refuse(http.StatusConflict, "ConditionalRequestConflict"), "trouble, accepted"},
		"429":                   {refuse(http.StatusTooManyRequests, "TooManyRequests"), "accepted"},
		"429 for its own write": {appliedThen(tooManyWrites), "accepted"},
		"the quota of KMS":      {refuse(http.StatusBadRequest, "ThrottlingException"), "trouble, accepted"},
		"503":                   {refuse(http.StatusServiceUnavailable, "SlowDown"), resolved},
		"500 after applying":    {appliedThen(refuse(http.StatusInternalServerError, "InternalError")), resolved},
		"a gateway's page":      {appliedThen(answer(http.StatusBadGateway, "<html>")), resolved},
		"a reset connection":    {appliedThen(func(*http.Request) (*http.Response, error) { return nil, net.ErrClosed }), resolved},
	} {
		t.Run(label, func(t *testing.T) {
			s := newSite(t, func(c *s3fence.Config) { c.Timeout = time.Minute })
			s.link.once(isHeadPut, c.fault)
			w := s.takeOver(1)
			s.events.take()
			s.link.once(isHeadPut, c.fault)
			s.write(w, fence.Accepted, appendState("a"))
			if got := s.events.take(); got != c.events {
				t.Errorf("the hooks got %q, want %q", got, c.events)
			}
			s.write(w, fence.Accepted, appendState("b"))
			s.wantState("ab")
		})
	}
}

func TestADeniedRetryDoesNotHideAnAppliedWrite(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(1)
	denied := refuse(http.StatusForbidden, "AccessDenied")
	failed := refuse(http.StatusInternalServerError, "InternalError")
	s.link.once(isHeadPut, denied)
	writeErr := s.write(w, fence.NotApplied, appendState("a"))
	wantError(t, writeErr, fs.ErrPermission, "s3:PutObject")
	wantError(t, writeErr, ownership.ErrRecoverable, "")

	s.link.once(isHeadPut, appliedThen(failed))
	s.link.once(isHeadPut, denied)
	s.write(w, fence.Accepted, appendState("b"))

	s.link.once(isHeadPut, failed)
	s.link.once(isHeadPut, denied)
	unknown := s.write(w, fence.Unknown, appendState("c"))
	if verdict, err := w.Settle(t.Context(), unknown); verdict != fence.NotApplied {
		t.Fatalf("got %v, %v", verdict, err)
	}
	s.wantState("b")
}

func TestAWriteThatWasNeverSentIsNotApplied(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	s.link.add(&rule{match: anyRequest, times: -1, handle: func(*http.Request) (*http.Response, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	}})
	if verdict, err := w.Write(ctx, appendState("a")); verdict != fence.NotApplied || !strings.Contains(s.events.take(), "trouble") {
		t.Fatalf("got %v, %v", verdict, err)
	}
}

// abandon makes a write whose caller leaves after the fault, and returns its error.
func (s *site) abandon(w *s3fence.Writer, how fencetest.Failure, fn s3fence.Func) (release func(), _ error) {
	s.Helper()
	strike := s.link.strike(1, 1, how)
	s.Cleanup(strike.Release)
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	go func() {
		<-strike.Hit
		cancel()
	}()
	verdict, err := w.Write(ctx, fn)
	if verdict != fence.Unknown {
		s.Fatalf("got %v, %v", verdict, err)
	}
	return strike.Release, err
}

func TestSettleAfterManyTakeovers(t *testing.T) {
	t.Parallel()
	for takeovers, want := range map[int]fence.Verdict{64: fence.Accepted, 65: fence.Unknown} {
		s := newSite(t)
		idle := s.takeOver(1)
		w := s.takeOver(2)
		_, unknown := s.abandon(w, fencetest.LoseAnswer, appendState("a"))
		for i := range takeovers {
			s.takeOver(ownership.Token(3 + i))
		}
		if verdict, err := w.Settle(t.Context(), unknown); verdict != want {
			t.Errorf("after %d takeovers: %v (%v), want %v", takeovers, verdict, err, want)
		}
		s.write(w, fence.Stale, appendState("b"))
		s.write(idle, fence.Stale, appendState("c"))
		s.wantState("a")
	}
}

func TestADeletedHeadIsNotReplacedByAnEmptyOne(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(5)
	s.write(w, fence.Accepted, put("a", s.upload(w, "text")))
	backup := s.getKey("head")
	s.deleteKey("head")
	wantError(t, s.write(w, fence.NotApplied, appendState("x")), s3fence.ErrSuperseded, "deleted")
	_, err := s.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, name)
	wantError(t, err, s3fence.ErrHeadMissing, "restore it")
	wantError(t, err, ownership.ErrRecoverable, "")
	_, err = s3fence.Read(t.Context(), s.plain, s.cfg, name)
	wantError(t, err, s3fence.ErrHeadMissing, "restore it")
	s.putKey("head", backup)
	s.wantContent(s.takeOver(6).Snapshot(), "a", "text")
}

// The caller's context has no deadline, as in ownership.Run.
func TestAStalledTransferEnds(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *s3fence.Config) { c.Timeout = time.Second })
	hang := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	isDownload := func(r *http.Request) bool {
		return r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/data/")
	}
	w := s.takeOver(1)
	s.link.once(isUpload, hang)
	s.write(w, fence.Accepted, put("a", s.upload(w, "text")))
	paused, err := w.Snapshot().Open(t.Context(), "a")
	testutil.Must(t, err)
	defer paused.Close()

	s.link.once(isDownload, hang)
	s.link.once(isDownload, func(r *http.Request) (*http.Response, error) {
		response, err := detach(r)()
		if err == nil {
			body, server := io.Pipe()
			context.AfterFunc(r.Context(), func() { server.CloseWithError(r.Context().Err()) })
			response.Body = body
		}
		return response, err
	})
	if _, err := contentOf(t.Context(), w.Snapshot(), "a"); err == nil || !strings.Contains(err.Error(), "no progress for") {
		t.Errorf("got %v", err)
	}
	if text, err := io.ReadAll(paused); string(text) != "text" || err != nil {
		t.Errorf("a reader that paused got %q, %v", text, err)
	}
}

// The second owner finds no head, and then the first one's upload.
func TestTwoFirstOwners(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.link.once(isDataListing, func(r *http.Request) (*http.Response, error) {
		first := s.takeOver(1)
		s.write(first, fence.Accepted, put("a", s.upload(first, "text")))
		return direct.RoundTrip(r)
	})
	s.wantContent(s.takeOver(2).Snapshot(), "a", "text")
}

func TestTheProbeRefusesAnUnsuitableStore(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	ignoring := func(header string) handler {
		return func(r *http.Request) (*http.Response, error) {
			response, err := direct.RoundTrip(r)
			if err == nil && response.StatusCode == http.StatusPreconditionFailed && r.Header.Get(header) != "" {
				response.Body.Close()
				response, err = answer(http.StatusOK, "")(r)
				response.Header.Set("ETag", `"accepted"`)
			}
			return response, err
		}
	}
	changingReads := func(change func(*http.Response)) handler {
		return func(r *http.Request) (*http.Response, error) {
			response, err := direct.RoundTrip(r)
			if err == nil && r.Method == http.MethodGet {
				change(response)
			}
			return response, err
		}
	}
	for want, store := range map[string]handler{
		"If-None-Match on an existing key is accepted": ignoring("If-None-Match"),
		"If-Match with an old ETag is accepted":        ignoring("If-Match"),
		"refused (HTTP 501)":                           refuse(http.StatusNotImplemented, "NotImplemented"),
		"the ETag of a read is refused":                changingReads(func(r *http.Response) { r.Header.Set("ETag", `W/"compressed"`) }),
		"the ETag of a response is missing":            changingReads(func(r *http.Response) { r.Header.Del("ETag") }),
	} {
		_, err := s3fence.New(t.Context(), newClient(s.endpoint, cluster.S3Writer, store), s.cfg)
		wantError(t, err, ownership.ErrInvalid, want)
	}
	flaky := new(link)
	flaky.once(isPut, appliedThen(refuse(http.StatusInternalServerError, "InternalError")))
	_, err := s3fence.New(t.Context(), newClient(s.endpoint, cluster.S3Writer, flaky), s.cfg)
	testutil.Must(t, err)
}

func TestWritesContinueAfterAServerRestart(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	c, err := cluster.S3{}.Start(t.Context())
	testutil.Must(t, err)
	defer c.Close()
	s := newSiteAt(t, createBucket(t, c))
	former := s.takeOver(1)
	w := s.takeOver(2)
	s.write(w, fence.Accepted, appendState("a"))
	testutil.Must(t, c.Node(0).Kill())
	restarted := make(chan error, 1)
	go func() { restarted <- c.Heal(t.Context()) }()
	s.write(w, fence.Accepted, appendState("b"))
	testutil.Must(t, <-restarted)
	s.write(former, fence.Stale, appendState("c"))
	s.wantState("ab")
}
