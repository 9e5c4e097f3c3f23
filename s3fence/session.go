package s3fence

import (
	"context"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
)

// keepSessionErrors makes a request fail with the error of its CreateSession, which the SDK sends first for a directory
// bucket. The SDK keeps only the text of that error, so an outage would look final and a denial would not be recognised.
func keepSessionErrors(o *s3.Options) {
	o.ExpressCredentials = sessionProvider{o.ExpressCredentials}
	o.APIOptions = append(slices.Clip(o.APIOptions), func(stack *middleware.Stack) error {
		return stack.Finalize.Insert(restoreSessionError, "GetIdentity", middleware.Before)
	})
}

// sessionErrorKey is the context key of an *error.
type sessionErrorKey struct{}

type sessionProvider struct{ next s3.ExpressCredentialsProvider }

func (p sessionProvider) Retrieve(ctx context.Context, bucket string) (aws.Credentials, error) {
	credentials, err := p.next.Retrieve(ctx, bucket)
	if kept, ok := ctx.Value(sessionErrorKey{}).(*error); ok {
		*kept = err
	}
	return credentials, err
}

var restoreSessionError = middleware.FinalizeMiddlewareFunc("TenureSessionError",
	func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		var kept error
		out, metadata, err := next.HandleFinalize(context.WithValue(ctx, sessionErrorKey{}, &kept), in)
		if kept != nil {
			err = kept
		}
		return out, metadata, err
	})
