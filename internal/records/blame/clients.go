package blame

import (
	"context"
	"crypto/tls"
	"database/sql"
	"database/sql/driver"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// This file lists the errors of the standard library and of common clients. It identifies those of other modules by their
// methods or texts, so that a user does not compile them. The tests in integration/blame get those of the SQL drivers, gocql,
// go-redis, gRPC, the schema registry and the AWS SDK from real clients.

var outageErrors = []error{
	ErrRetry,
	ownership.ErrNotHeld, ownership.ErrClosed, ownership.ErrRecoverable, writeguard.ErrDiscarded, cqlerror.ErrStatementText,
	context.Canceled, context.DeadlineExceeded, net.ErrClosed, io.ErrClosedPipe,
	driver.ErrBadConn, sql.ErrConnDone, sql.ErrTxDone, sqlcode.ErrRawRefused,
	kgo.ErrClientClosed, kgo.ErrRecordTimeout, kgo.ErrRecordRetries, kgo.ErrMaxBuffered, kgo.ErrAborting,
}

// isInvalidArgument matches a URL, an address or a path that no server could accept. It has the type of an outage.
func isInvalidArgument(err error) bool {
	switch e := err.(type) {
	case *url.Error:
		return e.Op == "parse" || invalidRequest.MatchString(unquotedText(e))
	case *net.AddrError:
		return strings.HasPrefix(e.Err, "invalid port") || strings.HasSuffix(e.Err, " in address")
	case *net.DNSError:
		return !isHostName(e.Name)
	case syscall.Errno:
		return e == syscall.ENAMETOOLONG || e == syscall.EISDIR || e == syscall.ENOTDIR
	case *fs.PathError:
		return strings.Contains(e.Path, "\x00")
	}
	return false
}

var invalidRequest = regexp.MustCompile(`: (unsupported protocol scheme|http: no Host in request URL|net/http: invalid (header field|method))`)

// isHostName checks only the lengths that DNS requires. A name that does not resolve can come from an outage.
func isHostName(name string) bool {
	const maxName, maxLabel = 253, 63
	name = strings.TrimSuffix(name, ".")
	isTooLong := func(label string) bool { return len(label) > maxLabel }
	hasEmptyLabel := strings.HasPrefix(name, ".") || strings.Contains(name, "..")
	return len(name) <= maxName && !hasEmptyLabel && !slices.ContainsFunc(strings.Split(name, "."), isTooLong)
}

// invalidArgumentText matches the errors about one value that outageText would match too.
var invalidArgumentText = anyPrefix(
	`rpc error: code = ResourceExhausted desc = .*message (after decompression )?larger than max`,
	`rpc error: code = Internal desc = grpc: error while marshaling`,
	`net/http: invalid header field`,
	`uint64 values with high bit set`, // database/sql
	`pq: got \d+ parameters but PostgreSQL only supports`,
	`(dial|listen) \w+: address .*: (invalid port|.* in address)`,
)

func isOutageType(err error) bool {
	switch e := err.(type) {
	case *url.Error, *net.OpError, *net.DNSError, *fs.PathError, syscall.Errno:
		return true
	case *tls.CertificateVerificationError, tls.RecordHeaderError, tls.AlertError, *kgo.ErrFirstReadEOF:
		return true
	case *kgo.ErrGroupSession, *kgo.ErrDataLoss:
		return true
	case *textproto.Error: // SMTP and FTP: the service is closing or has a local error, or the login has failed.
		return slices.Contains([]int{421, 451, 454, 530, 535}, e.Code)
	case *kerr.Error:
		return !isRefusedByKafka(e)
	}
	if e, ok := err.(interface{ Timeout() bool }); ok && e.Timeout() {
		return true
	}
	if e, ok := err.(interface{ Temporary() bool }); ok && e.Temporary() {
		return true
	}
	if e, ok := err.(interface{ ErrorCode() string }); ok && awsOutageCode.MatchString(e.ErrorCode()) {
		return true
	}
	return slices.Contains(outageStatuses, httpStatus(err)) || isRegistryOutage(err)
}

// isRefusedByKafka reports whether brokers have refused a record's size, key or topic name. A refused timestamp may only have
// expired during an outage.
func isRefusedByKafka(err error) bool {
	return isOneOf(err, []error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTopicException})
}

// outageStatuses omits 500, 401 and 403, with which many services answer one particular request.
var outageStatuses = []int{
	http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	http.StatusProxyAuthRequired, http.StatusInsufficientStorage, http.StatusNetworkAuthenticationRequired,
	521, 522, 523, 524, 525, 526, // Cloudflare cannot reach or trust the server.
}

// httpStatus returns the status that an error of a cloud SDK carries, or 0.
func httpStatus(err error) int {
	switch e := err.(type) {
	case interface{ HTTPStatusCode() int }: // AWS
		return e.HTTPStatusCode()
	case interface{ HTTPCode() int }: // Google
		return e.HTTPCode()
	case interface{ StatusCode() int }:
		return e.StatusCode()
	}
	value := reflect.Indirect(reflect.ValueOf(err))
	if value.Kind() != reflect.Struct {
		return 0
	}
	return intField(value, "StatusCode") // Azure, MinIO, the schema registry
}

// intField returns an integer field of a struct, or 0.
func intField(value reflect.Value, name string) int {
	if field := value.FieldByName(name); field.CanInt() {
		return int(field.Int())
	}
	return 0
}

// awsOutageCodes are the codes of throttling, internal errors and credentials, which come with status 400, 403 or 500.
const awsOutageCodes = `\w*Throttl\w*|SlowDown|ProvisionedThroughputExceededException|RequestLimitExceeded|TransactionConflictException` +
	`|RequestTimeout\w*|RequestTimeTooSkewed|Internal(Server|Service)?(Error|Failure)\w*|ServiceUnavailable\w*|NoSuchBucket` +
	`|AccessDenied\w*|Forbidden|ExpiredToken\w*|InvalidAccessKeyId|InvalidClientTokenId|UnrecognizedClientException|SignatureDoesNotMatch` +
	`|Unauthorized\w*|AuthFailure|AuthorizationError|InvalidToken|InvalidSignatureException|MissingAuthenticationToken\w*|RequestExpired`

var awsOutageCode = regexp.MustCompile(`^(` + awsOutageCodes + `)$`)

// outageText matches the errors that have no exported type, and those that a callback has wrapped with %v instead of %w.
var outageText = anyPrefix(
	// The standard library
	`context (canceled|deadline exceeded)`,
	`sql: (expected \d+|converting argument .*unsupported type|Scan called|Rows are closed|statement is closed|database is closed|driver does not)`,
	`sql: (connection is already closed|transaction has already been|unknown driver)`,
	`driver: `,
	// SQL drivers
	`(invalid connection|conn (closed|busy)|busy buffer|commands out of sync|closed pool$|failed to connect to )`,
	`(expected \d+ arguments, got|mismatched param and argument count|missing (named )?argument)`,
	`(pq: |SQL logic error|.*\(SQLSTATE \w{5}\)|.*cannot find encode plan$)`,
	// gocql
	`(gocql: |unable to read frame body|session has been closed$|unavailable$|no connections were made|keyspace does not exist$)`,
	// franz-go and its schema registry client
	`(topic purged while buffered|metadata update is missing a partition|response exceeds BrokerMaxReadBytes|request key is unknown)`,
	`(client closed$|client is aborting buffered|records have timed out before|record failed after being retried|the maximum amount of records are)`,
	`(cannot produce record (with no topic|transactionally)|the last EndTransaction did not learn|merged batch cannot be sent)`,
	`(unable to (read|decode ok) response body from |pre-request hook failed for |unable to parse URL to join with )`,
	// gRPC and cloud SDKs
	`rpc error: code = (Unavailable|DeadlineExceeded|Canceled|ResourceExhausted|Aborted|Internal|Unimplemented|Unauthenticated|PermissionDenied) `,
	`rpc error: code = Unknown desc = (unexpected HTTP status code|malformed header|transport: received unexpected content-type)`, // from a proxy
	`.*https response error StatusCode: ((408|429|5\d\d),|.*, (api error )?(`+awsOutageCodes+`):)`,
	`.*https response error StatusCode: 0, .*request send failed, `,
	`.*https response error StatusCode: \d+, .*deserialization failed, `,
	`(failed to get rate limit token|failed to refresh cached credentials)`,
	`googleapi: (Error|got HTTP response code) (40[78]|429|50[2347]|511|52[1-6])`,
	// Redis and its clients
	`(LOADING|BUSY|READONLY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|NOREPLICAS|MISCONF|OOM|NOAUTH|WRONGPASS|NOPERM|NOSCRIPT|MOVED|DENIED Redis|ERR max number of clients) `,
	`redis: (connection pool|client is closed|cluster has no nodes|cluster topology|all sentinels|all ring shards|transaction failed|multidb)`,
	`redigo: (connection pool exhausted|get on closed pool|connection closed|closed)`,
)

// anyPrefix matches a text that starts with one of the patterns, also after the prefixes that wrapping has added.
func anyPrefix(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile(`(^|: |code = Unknown desc = )(` + strings.Join(patterns, "|") + `)`)
}
