package s3fence

import (
	"context"
	"fmt"
	"io/fs"
	"strings"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
)

// access is what a kind of request needs on Amazon S3.
type access struct {
	actions string // In a general purpose bucket.
	session string // The mode of a session in a directory bucket.
	kms     string // The actions on the key of SSE-KMS, if it needs any.
}

var (
	toRead    = access{actions: "s3:GetObject and s3:ListBucket", session: "ReadOnly", kms: "kms:Decrypt"}
	toList    = access{actions: "s3:ListBucket", session: "ReadOnly"}
	toReplace = access{actions: "s3:PutObject and s3:GetObject", session: "ReadWrite", kms: "kms:GenerateDataKey and kms:Decrypt"}
	toUpload  = access{actions: "s3:PutObject", session: "ReadWrite", kms: "kms:GenerateDataKey and kms:Decrypt"}
	toDelete  = access{actions: "s3:DeleteObject", session: "ReadWrite"}
)

// explain adds to a request's error, which may be nil. A denied request gets the permissions that it needs, and then matches
// fs.ErrPermission. Any other gets the cause of ctx, which the SDK omits if it was waiting for CreateSession.
func (s store) explain(ctx context.Context, err error, needs access) error {
	switch {
	case err == nil:
		return nil
	case codeOf(err) == "AccessDenied":
		return fmt.Errorf("%w: %w; allow %s", fs.ErrPermission, err, needs.missing(s.cfg.Bucket, err))
	}
	return ctxutil.WithCause(ctx, err)
}

// missing names the permissions that can be the reason for a denial. S3 does not always say that KMS was the reason.
func (a access) missing(bucket string, denial error) string {
	actions := a.actions
	if isDirectoryBucket(bucket) {
		actions = "s3express:CreateSession on the bucket, in the mode " + a.session
	}
	switch {
	case a.kms == "":
		return actions
	case strings.Contains(denial.Error(), "perform: kms:"):
		return a.kms + " on the bucket's KMS key"
	}
	return actions + ", and with SSE-KMS also " + a.kms
}

// isDirectoryBucket includes the access points of such a bucket.
func isDirectoryBucket(name string) bool {
	return strings.HasSuffix(name, "--x-s3") || strings.HasSuffix(name, "--xa-s3")
}
