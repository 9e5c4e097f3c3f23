package endpoint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestJoinedBundleLosesNoCA(t *testing.T) {
	first, second := endpointtest.NewIdentity(t, "first").Cert, endpointtest.NewIdentity(t, "second").Cert
	encodingOf := func(editor string) string {
		if strings.HasPrefix(editor, "UTF-16") {
			return editor
		}
		return "UTF-8"
	}
	for a, saveFirst := range testutil.Editors {
		for b, saveSecond := range testutil.Editors {
			path := endpointtest.File(t, saveFirst(first)+saveSecond(second))
			for user, load := range map[string]func() (*tlsfiles.Reloader, error){
				"command": (&Endpoint{ca: path}).loadTLS,
				"library": tlsfiles.SslOptions{CaPath: path}.Load,
			} {
				files, err := load()
				switch {
				case encodingOf(a) != encodingOf(b):
					if !strings.Contains(fmt.Sprint(err), "save all its parts as UTF-8") {
						t.Errorf("%s, then %s, in the %s: got %v, want a refusal", a, b, user, err)
					}
				case err != nil:
					t.Errorf("%s, then %s, in the %s: %v", a, b, user, err)
				case !files.Config().RootCAs.Equal(endpointtest.PoolOf(first + second)):
					t.Errorf("%s, then %s, in the %s: a CA is missing", a, b, user)
				}
			}
		}
	}
}

func TestPartOfABundleMayLackItsLastNewline(t *testing.T) {
	first, second := endpointtest.NewIdentity(t, "first").Cert, endpointtest.NewIdentity(t, "second").Cert
	for _, start := range []string{"", "\ufeff", "\ufeffsubject=second\n"} {
		e := Endpoint{ca: endpointtest.File(t, strings.TrimSpace(first)+start+second)}
		files, err := e.loadTLS()
		testutil.Must(t, err)
		if !files.Config().RootCAs.Equal(endpointtest.PoolOf(first + second)) {
			t.Errorf("a CA is missing if the second part starts with %q", start)
		}
	}
}

func TestPasswordWithoutAMarkKeepsItsBytes(t *testing.T) {
	for _, password := range []string{"s\xe9cr\xe8t", "\xff", "\xef\xbb", "a\xff\xfe", "a\ufeffb", " a\x00b "} {
		e := Endpoint{user: "app", passwordFile: endpointtest.File(t, password+"\r\n")}
		if got, err := e.password(); got != password {
			t.Errorf("%q is read as %q: %v", password, got, err)
		}
	}
}

func TestUnusableKeyPairGetsOneErrorWithoutTheKey(t *testing.T) {
	id, ca := endpointtest.NewIdentity(t, "client"), endpointtest.NewIdentity(t, "ca")
	secret := strings.Split(id.Key, "\n")[1]
	for name, text := range map[string]string{
		"the CA first":      ca.Cert + id.Cert + id.Key,
		"no certificate":    id.Key,
		"no header":         id.Cert + secret,
		"a key on one line": id.Cert + strings.ReplaceAll(id.Key, "\n", " "),
	} {
		path := endpointtest.File(t, text)
		_, command := (&Endpoint{cert: path}).loadTLS()
		_, library := tlsfiles.SslOptions{CertPath: path, KeyPath: path}.Load()
		for _, err := range []error{command, library} {
			if got := fmt.Sprint(err); !strings.Contains(got, tlsfiles.PairRule) || strings.Contains(got, secret) {
				t.Errorf("%s: %s", name, got)
			}
		}
	}
}
