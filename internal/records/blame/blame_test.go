package blame

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The errors of real servers are in integration/blame.

type statusError struct{ StatusCode int }

func (e *statusError) Error() string { return fmt.Sprint("status ", e.StatusCode) }

type googleError int

func (e googleError) Error() string { return "failed" }

func (e googleError) HTTPCode() int { return int(e) }

func errorOf[T any](_ T, err error) error { return err }

func panicWith(err error) error { return usercode.Recover(func() error { panic(err) }) }

// get sends a request that fails before it reaches the network.
func get(address, header string) error {
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Tenant", header)
	return errorOf((&http.Client{Transport: &http.Transport{}}).Do(request))
}

func TestClassify(t *testing.T) {
	folder := t.TempDir()
	for want, errs := range map[Cause][]error{
		Outage: {
			ErrRetry, panicWith(ErrRetry), context.Canceled, &fence.StaleError{}, ownership.ErrUnknown, writeguard.ErrNotVisible, io.EOF, (*url.Error)(nil),
			&url.Error{Op: "Get", Err: errors.New("tls: bad certificate")},
			&net.DNSError{Name: "users.default.svc", IsNotFound: true},
			errorOf(os.Open(folder + "/schema.avsc")),
			&statusError{503}, &statusError{429},
			kerr.TopicAuthorizationFailed, kerr.NotLeaderForPartition, kerr.InvalidTimestamp,
			errors.New("calling: rpc error: code = Unavailable desc = down"),
			errors.New(`Get "http://users": dial tcp 127.0.0.1:80: connect: connection refused`),
			errors.New("googleapi: Error 503: try again"), errors.New("googleapi: got HTTP response code 522 with body: <html>"), googleError(407),
			kgo.ErrAborting, &kgo.ErrDataLoss{}, &kgo.ErrGroupSession{Err: errors.New("no common protocol")},
		},
		Doubtful: {json.NewDecoder(strings.NewReader("{")).Decode(new(int))},
		Record: {
			errors.New("no amount"), usercode.Recover(func() error { panic("no amount") }), &statusError{404}, googleError(404), kerr.MessageTooLarge,
			get("example.test/hook", ""), get("ftp://example.test", ""), get("http:///hook", ""), get("http://127.0.0.1:99999", ""),
			get("http://a b", ""), get("http://127.0.0.1:1", "two\nlines"),
			&net.OpError{Op: "dial", Err: &net.DNSError{Name: "a..b", IsNotFound: true}},
			errorOf(os.Open(folder + "/" + strings.Repeat("x", 5000))), errorOf(os.Open(folder + "/a\x00")), errorOf(os.ReadFile(folder)),
			errorOf(strconv.Atoi("failed: Error 1040 (08004): Too many connections")),
			errorOf(strconv.Atoi("failed: dial tcp: connection refused")),
			errors.New("rpc error: code = ResourceExhausted desc = grpc: received message larger than max (5 vs. 4)"),
		},
		Marked: {ErrBadRecord, errors.Join(ErrRetry, ErrBadRecord), fmt.Errorf("%w: %w", ErrBadRecord, io.EOF), panicWith(ErrBadRecord)},
	} {
		for i, err := range errs {
			if got := Classify(fmt.Errorf("handling: %w", err), kgo.StringRecord("{")); got != want {
				t.Errorf("error %d has cause %d, want %d: %.200v", i, got, want, err)
			}
		}
	}
}

func TestEOFOfAnEmptyRecordIsNoOutage(t *testing.T) {
	for _, value := range []string{"", " \n"} {
		err := json.NewDecoder(strings.NewReader(value)).Decode(new(int))
		if got := Classify(err, kgo.StringRecord(value)); got != Doubtful {
			t.Errorf("%q has cause %d", value, got)
		}
	}
}

func TestRecordErrorFitsATextColumn(t *testing.T) {
	text := RecordErrorText(&kgo.Record{Topic: "t"}, errors.New("unknown account a\x00\xff"))
	if want := "record at offset 0 of t/0: unknown account a??"; text != want {
		t.Errorf("the text is %q, want %q", text, want)
	}
}

func TestFailuresOfTheHTTPTransportAreOutagesWithoutTheirType(t *testing.T) {
	const plain = `Get "http://service/a": `
	const aws = `operation error S3: GetObject, https response error StatusCode: 0, RequestID: , HostID: , request send failed, ` + plain
	for text, want := range map[string]Cause{
		plain + "http: server closed idle connection":                            Outage,
		plain + "net/http: HTTP/1.x transport connection broken: unexpected EOF": Outage,
		plain + "net/http: TLS handshake timeout":                                Outage,
		plain + "http2: client connection lost":                                  Outage,
		plain + "http2: server sent GOAWAY and closed the connection":            Outage,
		aws + "unexpected EOF":                                                   Outage,
		aws + `net/http: invalid header field value for "X-Amz-Meta-A"`:          Record,
		plain + "not found":                                                      Record,
	} {
		if got := Classify(errors.New(text), nil); got != want {
			t.Errorf("%s: cause %d, want %d", text, got, want)
		}
	}
}
