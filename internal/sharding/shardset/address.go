package shardset

import (
	"fmt"
	"net"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tenure-go/tenure/ownership"
)

// MaxAddress is in bytes.
const MaxAddress = 256

// CheckAddress validates the address at which a process takes requests.
func CheckAddress(field, address string) error {
	if len(address) <= MaxAddress && utf8.ValidString(address) && !strings.ContainsFunc(address, unicode.IsControl) {
		return nil
	}
	rule := fmt.Sprintf("must be at most %d bytes of UTF-8 without control characters", MaxAddress)
	return ownership.Invalid(field, fmt.Sprintf("%.60q", address), rule, "use host:port or a URL")
}

// WildcardWarning describes an address that a server can listen on, but that other hosts cannot reach, and is nil for any other.
// Such an address is valid, because it works on a single host.
func WildcardWarning(field, address string) error {
	if !isWildcard(address) {
		return nil
	}
	return fmt.Errorf("%s is %q, which other hosts cannot reach; use this host's name or IP address", field, address)
}

// isWildcard reports whether a host:port or a URL has an unspecified host, as in ":80", "0.0.0.0:80" and "[::]:80".
func isWildcard(address string) bool {
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return false
	}
	return u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified()
}
