package s3fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// Limits. A call that exceeds one returns [ownership.ErrInvalid] and changes nothing.
const (
	MaxState      = 64 << 10 // Bytes of state.
	MaxObjects    = 10_000   // Objects of one fence.
	MaxName       = 512      // Bytes of a fence's name, an object's name, an operation id and Config.Prefix.
	MaxOperations = 10_000   // Operation ids within Config.Retention.

	// MaxObjectSize is the size of as many parts as S3 allows in one upload. It is about 78 GiB.
	MaxObjectSize int64 = 10_000 * partSize
)

// Config says where the fences are stored. Zero values select defaults.
type Config struct {
	// Bucket must exist.
	Bucket string
	// Prefix starts every key, and ends with a slash. Default "tenure/".
	Prefix string
	// Grace is how long, at least, an object stays readable after a write has removed it. It is also how long an
	// upload may wait for its write. Give all owners the same value. Default 1 hour; at least 1 s.
	Grace time.Duration
	// Retention is how long [Writer.Do] remembers an operation id. Do requires it.
	Retention time.Duration
	// Timeout bounds each request. A transfer of an object's data fails instead when it makes no progress for three
	// times as long. On a slow store both limits grow, up to four times. Default 10 s.
	Timeout time.Duration
	// AllowMinIO accepts a server that calls itself MinIO. Its releases through 2025-10-15 skip the condition of a put
	// while they lack a read quorum, which can lose accepted writes, and it does not tell its version. Set this for a
	// build from 2025-10-24 or later, or for development.
	AllowMinIO bool
	// Hooks receive verdicts, unknown outcomes and retried errors.
	Hooks ownership.Hooks
}

func (c Config) withDefaults() Config {
	c.Hooks = hookutil.Resolve(c.Hooks)
	c.Prefix = cmp.Or(c.Prefix, "tenure/")
	c.Grace = cmp.Or(c.Grace, time.Hour)
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	return c
}

// validate reports all invalid arguments together.
func (c Config) validate(ctx context.Context, client *s3.Client) error {
	var errs []error
	if ctx == nil {
		errs = append(errs, ctxutil.ErrNil)
	}
	if client == nil {
		errs = append(errs, ownership.Invalid("client", "nil", "must not be nil", "create one with s3.NewFromConfig"))
	}
	if c.Bucket == "" || strings.Contains(c.Bucket, "/") && !strings.HasPrefix(c.Bucket, "arn:") {
		errs = append(errs, ownership.Invalid("Bucket", fmt.Sprintf("%.60q", c.Bucket), "must be the name of a bucket", "put a path into Prefix"))
	}
	if !isPrefix(c.Prefix) {
		errs = append(errs, ownership.Invalid("Prefix", fmt.Sprintf("%.60q", c.Prefix),
			fmt.Sprintf("must be a relative path of at most %d bytes that ends with a slash", MaxName), `use one such as "app/tenure/"`))
	}
	if c.Grace < time.Second {
		errs = append(errs, ownership.Invalid("Grace", c.Grace, "must be at least 1s", "check its unit"))
	}
	if c.Retention != 0 && c.Retention < time.Second {
		errs = append(errs, ownership.Invalid("Retention", c.Retention, "must be 0 or at least 1s", "check its unit"))
	}
	if c.Timeout < 10*time.Millisecond {
		errs = append(errs, ownership.Invalid("Timeout", c.Timeout, "must be at least 10ms", "check its unit"))
	}
	return errors.Join(errs...)
}

// isPrefix refuses the paths that some stores rewrite, and control characters, which a listing in XML cannot carry.
func isPrefix(prefix string) bool {
	path, ok := strings.CutSuffix(prefix, "/")
	return ok && len(prefix) <= MaxName && path != "." && fs.ValidPath(path) && !strings.ContainsFunc(path, unicode.IsControl)
}

func checkName(field, name string) error {
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) {
		return ownership.Invalid(field, fmt.Sprintf("%.40q (%d bytes)", name, len(name)), fmt.Sprintf("must be 1 to %d bytes of UTF-8", MaxName), "use a short identifier or a hash")
	}
	return nil
}
