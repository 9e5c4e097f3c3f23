package cqldriver

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/drivertest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// forkHost has the methods of the fork's HostInfo that matter here.
type forkHost struct{}

func (*forkHost) ConnectAddressAndPort() string      { return "[2001:db8::1]:9042" }
func (*forkHost) UntranslatedConnectAddress() net.IP { return net.ParseIP("2001:db8::1") }
func (*forkHost) Port() int                          { return 9042 }
func (*forkHost) ScyllaShardCount() int              { return 0 }

type hostWithName struct{ forkHost }

func (*hostWithName) HostnameAndPort() string { return "cassandra:9042" }

// AddressPort is the fork's type of that name.
type AddressPort struct {
	Address net.IP
	Port    uint16
}

// hostTranslator is an AddressTranslatorV2 if A is an AddressPort.
type hostTranslator[A any] struct {
	gocql.AddressTranslator
	translate func(A) (A, error)
}

func (h hostTranslator[A]) TranslateHost(_ interface{ Port() int }, own A) (A, error) {
	return h.translate(own)
}

func TestTranslatorIsCalledAsByTheFork(t *testing.T) {
	plain := gocql.AddressTranslatorFunc(func(ip net.IP, port int) (net.IP, int) { return ip, port + 1 })
	byHost := hostTranslator[AddressPort]{plain, func(own AddressPort) (AddressPort, error) { return AddressPort{own.Address, own.Port + 2}, nil }}
	failing := hostTranslator[AddressPort]{plain, func(own AddressPort) (AddressPort, error) { return own, errors.New("no route") }}
	type AddressPort struct{ Host string }
	for _, c := range []struct {
		translator gocql.AddressTranslator
		want       string
	}{
		{plain, "[2001:db8::1]:9043"},
		{hostTranslator[string]{AddressTranslator: plain}, "[2001:db8::1]:9043"},
		{byHost, "[2001:db8::1]:9044"},
		{failing, "no route"},
		{hostTranslator[AddressPort]{AddressTranslator: plain}, "does not know the fields"},
	} {
		if got := fmt.Sprint(translate(new(forkHost), c.translator)); !strings.Contains(got, c.want) {
			t.Errorf("a %T gives %s, want %s", c.translator, got, c.want)
		}
	}
}

func TestTranslatedAddressLivesAsLongAsItsHost(t *testing.T) {
	host := drivertest.Host(1)
	for _, want := range []string{"127.0.0.1:31042", "127.0.0.1:31043"} {
		setAddress(host, want)
		runtime.GC()
		if got := Address(host); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	key := weak.Make(host)
	testutil.Await(t, time.Minute, func() error {
		runtime.GC()
		if _, found := translations.Load(key); found {
			return errors.New("the address of a collected host is still stored")
		}
		return nil
	})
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

func TestChangedPrivateFieldsAreRefused(t *testing.T) {
	testutil.Must(t, Detect().Unsupported)
	session, query := reflect.TypeFor[gocql.Session](), reflect.TypeFor[gocql.Query]()
	for _, c := range []struct {
		session, query reflect.Type
		want           string
	}{
		{reflect.TypeFor[struct{ config gocql.ClusterConfig }](), query, "no field cfg"},
		{reflect.TypeFor[struct{ cfg *gocql.ClusterConfig }](), query, "no field cfg"},
		{reflect.TypeFor[struct{ *gocql.Session }](), query, "no field cfg"},
		{session, reflect.TypeFor[struct{ timestamp int64 }](), "no field defaultTimestampValue"},
		{session, reflect.TypeFor[struct{ defaultTimestampValue *int64 }](), "no field defaultTimestampValue"},
	} {
		if err := checkPrivateFields(c.session, c.query); !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v and %v: %v", c.session, c.query, err)
		}
	}
}

// No build with the fork runs here, so this test refuses what is known to break one, or to change its verdicts.
func TestSourceAvoidsWhatTheForkChanges(t *testing.T) {
	changed := regexp.MustCompile(`RetryPolicy\(nil\)|gocql\.(Logger|NewNativeType|RequestError)\b|gocql\.(Unm|M)arshalError\(|` +
		`\.(HostnameAndPort|ConnectAddressAndPort|SetHostID|SetConnectAddress)\(`)
	root := os.DirFS("../../..")
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if slices.Contains([]string{".git", "integration", "internal/drivers/cqldriver", "cassandra/gocqlv2"}, path) && entry.IsDir() {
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
