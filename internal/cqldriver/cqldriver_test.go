package cqldriver

import (
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gocql/gocql"
)

// forkHost has the fields and methods of the fork's HostInfo that matter here.
type forkHost struct {
	mu                  sync.RWMutex
	translatedAddresses *translation
}

type translation struct{ CQL struct{ Port uint16 } }

func (h *forkHost) ConnectAddressAndPort() string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return "[2001:db8::1]:9042"
}

type hostWithName struct{ forkHost }

func (*hostWithName) HostnameAndPort() string { return "cassandra:9042" }

func TestAddressHasTheTranslatedPort(t *testing.T) {
	host := new(forkHost)
	if got := Address(host); got != "[2001:db8::1]:9042" {
		t.Errorf("before the translation: %s", got)
	}
	host.translatedAddresses = new(translation)
	host.translatedAddresses.CQL.Port = 31042
	if got := Address(host); got != "[2001:db8::1]:31042" {
		t.Errorf("after the translation: %s", got)
	}
}

func TestCertificatesAreVerifiedAsByTheDriver(t *testing.T) {
	if got := TLSAddress(new(forkHost)); got != "[2001:db8::1]:9042" {
		t.Errorf("the fork: %s", got)
	}
	if got := TLSAddress(new(hostWithName)); got != "cassandra:9042" {
		t.Errorf("gocql: %s", got)
	}
}

func TestNativeWorksWithBothConstructors(t *testing.T) {
	fork := func(_ byte, id gocql.Type) gocql.NativeType { return Native(id) }
	if got := construct(fork, gocql.TypeInet); got.Type() != gocql.TypeInet || got.Version() != 4 {
		t.Errorf("got %v of version %d", got, got.Version())
	}
}

func TestDefaultPolicyIsThatOfTheDriver(t *testing.T) {
	for _, want := range []bool{false, true} {
		name := reflect.TypeOf(Traits{TokenAware: want}.DefaultPolicy()).String()
		if strings.Contains(name, "tokenAware") != want {
			t.Errorf("TokenAware is %v, and the policy is a %s", want, name)
		}
	}
}

// No build with the fork runs here, so this test refuses what is known to break one, or to change its verdicts.
func TestSourceAvoidsWhatTheForkChanges(t *testing.T) {
	changed := regexp.MustCompile(`RetryPolicy\(nil\)|gocql\.(Logger|NewNativeType|RequestError)\b|gocql\.(Unm|M)arshalError\(|` +
		`\.(HostnameAndPort|ConnectAddressAndPort|SetHostID|SetConnectAddress)\(`)
	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if slices.Contains([]string{".git", "integration", "internal/cqldriver", "cassandra/gocqlv2"}, path) && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(root, path)
		if found := changed.Find(source); found != nil {
			t.Errorf("%s has %s; use package cqldriver or cqlerror", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
