package blame

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/textproto"
	"strconv"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

func wantCause(t *testing.T, want Cause, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if got := Classify(err, nil); got != want {
			t.Errorf("cause %d, want %d: %.200v", got, want, err)
		}
	}
}

// forms returns the ways in which a callback can pass an error on.
func forms(err error) []error {
	return []error{
		err, fmt.Errorf("calling: %w", err), fmt.Errorf("calling: %v", err), fmt.Errorf("rpc error: code = Unknown desc = %v", err),
		panicWith(err), usercode.Recover(func() error { panic(err.Error()) }),
	}
}

func TestConnectionFailureIsAnOutageInEveryForm(t *testing.T) {
	for _, err := range []error{
		&tls.CertificateVerificationError{Err: errors.New("revoked")}, tls.RecordHeaderError{Msg: "oversized record"}, tls.AlertError(40),
		&tls.ECHRejectionError{}, errors.New("tls: server selected unsupported protocol version 301"),
		x509.CertificateInvalidError{Reason: x509.Expired}, x509.CertificateInvalidError{Reason: x509.IncompatibleUsage},
		x509.CertificateInvalidError{Reason: x509.CANotAuthorizedForThisName}, x509.UnknownAuthorityError{}, x509.SystemRootsError{},
		x509.HostnameError{Certificate: &x509.Certificate{}, Host: "users"}, x509.UnhandledCriticalExtension{}, x509.InsecureAlgorithmError(x509.SHA1WithRSA),
		&net.DNSError{Name: "users", Server: "127.0.0.1:53", Err: "server misbehaving"}, syscall.ECONNRESET, net.ErrClosed, http.ErrSchemeMismatch,
		errors.New("stream error: stream ID 1; INTERNAL_ERROR; received from peer"),
		errors.New("unexpected status 503 Service Unavailable"),
		errors.New(`Get "http://users": EOF (Client.Timeout exceeded while awaiting headers)`),
		errors.New("unexpected EOF (Client.Timeout or context cancellation while reading body)"),
		errors.New("TLS requested but server does not support TLS"),
		errors.New(`oauth2: "temporarily_unavailable"`),
		errors.New("nats: no servers available for connection"),
	} {
		wantCause(t, Outage, forms(err)...)
	}
}

// serverError is an error of PostgreSQL.
type serverError struct{ state, text string }

func (e serverError) Error() string    { return e.text }
func (e serverError) SQLState() string { return e.state }

func TestServerConditionWithTheCodeOfBadData(t *testing.T) {
	wantCause(t, Outage,
		serverError{"54000", `ERROR: database is not accepting commands to avoid wraparound data loss in database "app"`},
		serverError{"54000", `ERROR: multixact "members" limit exceeded`},
		serverError{"54000", "ERROR: too many notifications in the NOTIFY queue"},
		serverError{"22023", `server error: FATAL: invalid value for parameter "TimeZone": "Mars"`},
		&statusError{407}, &statusError{526}, &textproto.Error{Code: 421}, &textproto.Error{Code: 535},
	)
	wantCause(t, Record,
		serverError{"54000", "ERROR: index row requires 9000 bytes, maximum size is 8191"},
		serverError{"22023", `ERROR: time zone "a: FATAL: b" not recognized`},
		&textproto.Error{Code: 550},
	)
}

func TestRecordThatResemblesAConnectionFailure(t *testing.T) {
	value := []byte("no certificate")
	for _, err := range []error{
		errorOf(x509.ParseCertificate(value)), errorOf(x509.ParsePKCS1PrivateKey(value)), errorOf(tls.X509KeyPair(value, value)),
		errorOf(strconv.Atoi("log: tls: handshake failure")),
		errorOf(strconv.Atoi("log: EOF (Client.Timeout exceeded while awaiting headers)")),
		errors.New("unknown level in 'EOF (Client.Timeout exceeded while awaiting headers)'"),
		errors.New("status 422: webhook check failed (Client.Timeout exceeded while awaiting headers)"),
		errors.New("rpc error: code = InvalidArgument desc = field cert: x509: certificate has expired"),
		errors.New("lookup customer: no such customer"), errors.New("unexpected status 404 Not Found"),
	} {
		wantCause(t, Record, forms(err)...)
	}
}
