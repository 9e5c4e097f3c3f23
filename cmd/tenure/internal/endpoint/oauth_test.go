package endpoint

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func jwtFor(life time.Duration) string {
	claims := fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(life).Unix())
	return "secret." + base64.RawURLEncoding.EncodeToString(claims) + "."
}

// withIssuer returns an endpoint whose command prints the result of issue.
func withIssuer(t *testing.T, issue func(context.Context) (string, error)) *Endpoint {
	e := NewKafka(Options{Notice: t.Logf, AtExit: t.Cleanup, Shell: func(ctx context.Context, _ string, out io.Writer) error {
		token, err := issue(ctx)
		fmt.Fprint(out, token)
		return err
	}})
	e.oauth.command = "issue --key secret"
	return e
}

func TestLoginDoesNotWaitForAnIssuerThatFailsOrHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		login, err := withIssuer(t, func(ctx context.Context) (string, error) {
			switch runs.Add(1) % 3 {
			case 1:
				return "partial", errors.New("exit status 1")
			case 2:
				return "", retry.Sleep(ctx, time.Hour)
			}
			return jwtFor(time.Minute), nil
		}).loadOAuth(t.Context())
		testutil.Must(t, err)
		for range 10 {
			time.Sleep(5 * time.Minute)
			began := time.Now()
			token, err := login.tokens.forLogin(t.Context())
			if err != nil || time.Since(began) > 0 || time.Until(token.expiry) < minTokenLife {
				t.Fatalf("after %v the login has a token until %v: %v", time.Since(began), token.expiry, err)
			}
		}
	})
}

func TestLoginsShareARunAndReplaceAnOldToken(t *testing.T) {
	for _, prefix := range []string{"opaque", jwtFor(time.Hour)} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int32
			login, err := withIssuer(t, func(context.Context) (string, error) {
				time.Sleep(time.Second)
				return fmt.Sprint(prefix, runs.Add(1)), nil
			}).loadOAuth(t.Context())
			testutil.Must(t, err)
			time.Sleep(time.Minute)
			for range 20 {
				go func() {
					if token, err := login.tokens.forLogin(t.Context()); err != nil || token.text == "opaque1" {
						t.Errorf("the login has %v, %v", token, err)
					}
				}()
			}
			time.Sleep(time.Minute)
			if got := login.tokens.last().text; got != prefix+"2" {
				t.Errorf("the token is %s", got)
			}
		})
	}
}

func TestTokenFileIsReadForEachLogin(t *testing.T) {
	e := NewKafka(Options{Notice: t.Logf})
	e.oauth = oauthFlags{file: filepath.Join(t.TempDir(), "token"), extensions: console.BOM + "pool=a=b, cluster=c"}
	testutil.Must(t, os.WriteFile(e.oauth.file, []byte("first\r\n"), 0o600))
	login, err := e.loadOAuth(t.Context())
	testutil.Must(t, err)
	for _, step := range []struct{ content, want string }{{"", "first"}, {"second", "second"}} {
		testutil.Must(t, os.WriteFile(e.oauth.file, []byte(step.content), 0o600))
		_, message, err := login.Authenticate(t.Context(), "")
		if want := "n,,\x01auth=Bearer " + step.want + "\x01cluster=c\x01pool=a=b\x01\x01"; string(message) != want {
			t.Errorf("the login sends %q, want %q: %v", message, want, err)
		}
	}
}

func TestTokenCommandAndFileTakeTheSameText(t *testing.T) {
	for text, want := range map[string]string{
		"abc\n":                  "Bearer abc\x01",
		console.BOM + "abc":      "Bearer abc\x01",
		console.BOM + " abc\r\n": "Bearer abc\x01",
		console.BOM + "\r\n":     "has given no token",
		console.BOM + `{"access_token":"secret"}`: "must give only the token",
		"\xff\xfea\x00b\x00c\x00\r\x00\n\x00":     "Bearer abc\x01",
		"\xfe\xff\x00a\x00b\x00c":                 "Bearer abc\x01",
	} {
		synctest.Test(t, func(t *testing.T) {
			fromCommand := withIssuer(t, func(context.Context) (string, error) { return text, nil })
			fromFile := NewKafka(Options{Notice: t.Logf})
			fromFile.oauth.file = endpointtest.File(t, text)
			for source, e := range map[string]*Endpoint{"command": fromCommand, "file": fromFile} {
				var message []byte
				login, err := e.loadOAuth(t.Context())
				if err == nil {
					_, message, err = login.Authenticate(t.Context(), "")
				}
				if got := fmt.Sprint(string(message), err); !strings.Contains(got, want) {
					t.Errorf("%q from a %s gives %q, want %q", text, source, got, want)
				}
			}
		})
	}
}

func TestRefusedTokenDoesNotReplaceAnAcceptedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewKafka(Options{Notice: t.Logf, Sources: console.Sources{"kafka-oauth-command": true}})
		e.oauth = oauthFlags{file: endpointtest.File(t, "old"), command: "replaced by the flag"}
		login, err := e.loadOAuth(t.Context())
		testutil.Must(t, err)
		want := func(token, response string) {
			t.Helper()
			session, message, err := login.Authenticate(t.Context(), "")
			if err != nil || !strings.Contains(string(message), "Bearer "+token) {
				t.Fatalf("the login sends %q, want %s: %v", message, token, err)
			}
			_, _, _ = session.Challenge([]byte(response))
		}
		want("old", "")
		endpointtest.Rewrite(t, e.oauth.file, "new")
		want("new", "invalid")
		want("old", "")
		time.Sleep(fallbackTime)
		want("new", "invalid")
		want("old", "invalid")
		want("new", "")
	})
}

func TestTokenCommandWithoutAShellFailsAtOnce(t *testing.T) {
	for _, shell := range []string{filepath.Join(t.TempDir(), "sh"), "no-such-shell"} {
		missing := exec.Command(shell).Run()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			_, err := withIssuer(t, func(context.Context) (string, error) { return "", missing }).loadOAuth(t.Context())
			if err == nil || !strings.Contains(err.Error(), "use --kafka-oauth-file") || time.Since(began) > 0 {
				t.Errorf("%s: after %v: %v", shell, time.Since(began), err)
			}
		})
	}
}

func TestBadTokenSettingsFailSoonAndShowNoSecret(t *testing.T) {
	for want, c := range map[string]struct {
		output string
		change func(*Endpoint)
	}{
		"jq -r .access_token":        {output: `{"access_token":"secret"}`},
		"has given no token":         {output: "null"},
		"at most 1 MiB":              {output: strings.Repeat("secret", 200_000)},
		"exactly one of":             {change: func(e *Endpoint) { e.oauth.file = "secret" }},
		"remove --kafka-user":        {change: func(e *Endpoint) { e.user = "app" }},
		"must list NAME=VALUE":       {change: func(e *Endpoint) { e.oauth.extensions = "auth=secret" }},
		"reading --kafka-oauth-file": {change: func(e *Endpoint) { e.oauth = oauthFlags{file: "secret"} }},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := withIssuer(t, func(context.Context) (string, error) { return c.output, nil })
			if c.change != nil {
				c.change(e)
			}
			began := time.Now()
			_, err := e.loadOAuth(t.Context())
			if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "secret") || time.Since(began) > 8*time.Second {
				t.Errorf("after %v the error is %.200s, want %s", time.Since(began), text, want)
			}
		})
	}
}
