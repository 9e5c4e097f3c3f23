package endpoint

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// loaded returns the credentials of e, and their notices.
func loaded(t *testing.T, e *Endpoint) (*credentials, *strings.Builder) {
	notices := new(strings.Builder)
	e.Name = "kafka"
	e.options.AtExit = t.Cleanup
	e.options.Notice = func(format string, args ...any) { fmt.Fprintf(notices, format+"\n", args...) }
	var err error
	e.credentials, err = e.loadCredentials(t.Context())
	testutil.Must(t, err)
	return e.credentials, notices
}

func wantNotices(t *testing.T, notices *strings.Builder, n int, text string) {
	t.Helper()
	if got := notices.String(); strings.Count(got, "\n") != n || !strings.Contains(got, text) || strings.Contains(got, "s3c") {
		t.Errorf("want %d notices with %q and no secret, got:\n%s", n, text, got)
	}
}

func acceptAny(context.Context, string) error { return nil }

func clientName(cfg *tls.Config) string { return cfg.Certificates[0].Leaf.Subject.CommonName }

func TestUnusableFileKeepsTheLastGoodValue(t *testing.T) {
	old, next := endpointtest.NewIdentity(t, "old"), endpointtest.NewIdentity(t, "next")
	bundle := next.Cert + old.Cert
	server := func(_ context.Context, password string) error {
		if password != "s3cret-next" {
			return errLoginRefused
		}
		return nil
	}
	for name, keep := range map[string]func(text string) int{
		"missing":            func(string) int { return -1 },
		"empty":              func(string) int { return 0 },
		"cut near the start": func(string) int { return 5 },
		"cut near the end":   func(text string) int { return len(text) - 4 },
		"cut in a header":    func(text string) int { return max(3, strings.LastIndex(text, "-----BEGIN")+4) },
	} {
		t.Run(name, func(t *testing.T) {
			e := &Endpoint{user: "u", passwordFile: endpointtest.File(t, "s3cret-old\n"), ca: endpointtest.File(t, old.Cert), cert: endpointtest.File(t, old.Key+old.Cert)}
			c, notices := loaded(t, e)
			whole := map[string]string{e.passwordFile: "s3cret-next\n", e.ca: bundle, e.cert: next.Key + bundle}
			want := func(name, roots string) {
				t.Helper()
				for range 3 {
					cfg := c.tlsConfig()
					if password := c.currentPassword(server); password != "s3cret-"+name || clientName(cfg) != name || !cfg.RootCAs.Equal(endpointtest.PoolOf(roots)) {
						t.Fatalf("got %s and the certificate %s, want all values of %s", password, clientName(cfg), name)
					}
				}
			}
			damage := func() {
				for path, text := range whole {
					testutil.Must(t, os.Remove(path))
					if n := keep(text); n >= 0 {
						endpointtest.Rewrite(t, path, text[:n])
					}
				}
			}
			damage()
			want("old", old.Cert)
			wantNotices(t, notices, 3, "still using the previous password: ")
			for path, text := range whole {
				endpointtest.Rewrite(t, path, text)
			}
			want("next", bundle)
			wantNotices(t, notices, 3, "--kafka-ca")
			damage()
			want("next", bundle)
			wantNotices(t, notices, 6, "--kafka-cert")
		})
	}
}

func TestCertificateAndKeyChangeTogether(t *testing.T) {
	old, next := endpointtest.NewIdentity(t, "old"), endpointtest.NewIdentity(t, "next")
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		e := &Endpoint{cert: endpointtest.File(t, old.Cert), key: endpointtest.File(t, old.Key)}
		c, notices := loaded(t, e)
		paths, texts := []string{e.cert, e.key}, []string{next.Cert, next.Key}
		for step, want := range []string{"old", "next"} {
			endpointtest.Rewrite(t, paths[order[step]], texts[order[step]])
			if got := clientName(c.tlsConfig()); got != want {
				t.Errorf("order %v, step %d: the certificate is %s, want %s", order, step, got, want)
			}
		}
		wantNotices(t, notices, 1, "does not match")
	}
}

func TestPasswordWithoutAnAnswerIsUsedButNotKept(t *testing.T) {
	e := &Endpoint{user: "u", passwordFile: endpointtest.File(t, "old")}
	c, _ := loaded(t, e)
	endpointtest.Rewrite(t, e.passwordFile, "next")
	if got := c.currentPassword(func(context.Context, string) error { return errors.New("down") }); got != "next" {
		t.Errorf("during an outage the password is %s", got)
	}
	endpointtest.Rewrite(t, e.passwordFile, "")
	if got := c.currentPassword(acceptAny); got != "old" {
		t.Errorf("the last good password is %s", got)
	}
}
