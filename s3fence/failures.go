package s3fence

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

const codeNoSuchKey = "NoSuchKey"

// statusOf returns the HTTP status of a failed request, or 0 if there was no response.
func statusOf(err error) int {
	if e, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && e.Response != nil && e.Response.Response != nil {
		return e.Response.StatusCode
	}
	return 0
}

func codeOf(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

// isMissing is false for a missing bucket, which has the same status.
func isMissing(err error) bool { return codeOf(err) == codeNoSuchKey }

// isRefused reports that a put's condition failed. For If-Match on a missing key, S3 answers 404 and other stores 412.
func isRefused(err error) bool {
	return statusOf(err) == http.StatusPreconditionFailed || isMissing(err)
}

// isThrottled reports a 429. Cloudflare R2 gives that answer to the second write of a key within a second.
func isThrottled(err error) bool { return statusOf(err) == http.StatusTooManyRequests }

// isTransient reports whether the same request can succeed later. A 409 means that S3 is handling another write of the key.
func isTransient(err error) bool {
	switch codeOf(err) {
	case "RequestTimeout", "RequestTimeTooSkewed", "InternalError", "SlowDown": // The SDK corrects its clock from the response.
		return true
	case "ThrottlingException", "KMS.ThrottlingException": // The quota of KMS, with status 400.
		return true
	}
	switch status := statusOf(err); status {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented:
		return false
	case http.StatusOK: // The body ended early.
		return true
	case 0:
		_, unanswered := errors.AsType[*smithyhttp.RequestSendError](err)
		// The SDK shares one CreateSession of a directory bucket between calls, so another call can cancel it.
		ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
		return unanswered || ended || errors.Is(err, errIncompleteBody)
	default:
		return status >= http.StatusInternalServerError
	}
}

// mayHaveApplied reports whether a put that was sent and failed can have taken effect. A server error says nothing about that.
func mayHaveApplied(err error) bool {
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return false
	}
	status := statusOf(err)
	return status < http.StatusBadRequest || status == http.StatusRequestTimeout || status >= http.StatusInternalServerError
}

// markRecoverable marks the errors that an operator's repair or a new takeover can end. They include an outage that has outlasted
// the retries of an upload.
func markRecoverable(err error) error {
	status, code := statusOf(err), codeOf(err)
	switch {
	case writeguard.HasRival(err):
	case errors.Is(err, ErrSuperseded), errors.Is(err, ErrHeadMissing),
		status == http.StatusUnauthorized, status == http.StatusForbidden, // Permissions, credentials and quotas.
		code == "NoSuchBucket", code == "ExpiredToken", strings.HasPrefix(code, "KMS."),
		isTransient(err) && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
		return ownership.Recoverable(err)
	}
	return err
}

// sendRecorder notes whether a call got as far as its HTTP request. It can fail earlier, for example without credentials.
type sendRecorder struct {
	next   s3.HTTPClient
	sent   bool
	server string // The Server header of the response.
}

func (r *sendRecorder) install(o *s3.Options) {
	r.next = o.HTTPClient
	o.HTTPClient = r
}

func (r *sendRecorder) Do(request *http.Request) (*http.Response, error) {
	r.sent = true
	response, err := r.next.Do(request)
	if err == nil {
		r.server = response.Header.Get("Server")
	}
	return response, err
}
