//go:build linux

package blame_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// getObject names its endpoint and sends no credentials, so that the SDK looks nothing up.
func getObject(t *testing.T, endpoint string) func() error {
	client := s3.New(s3.Options{
		BaseEndpoint: &endpoint,
		UsePathStyle: true,
		Region:       "us-east-1",
		HTTPClient:   &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		Retryer:      retry.AddWithMaxBackoffDelay(retry.NewStandard(), time.Millisecond),
	})
	return func() error {
		return errorOf(client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: aws.String("bucket"), Key: aws.String("key")}))
	}
}

// answering returns a server that fails every request. Without a code it answers as a load balancer does.
func answering(t *testing.T, status int, code string) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		if code != "" {
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
		}
	}))
	t.Cleanup(server.Close)
	return server
}

// No local store throttles on demand, so the SDK gets S3's documented responses.
func TestAWSSDK(t *testing.T) {
	for code, status := range map[string]int{"SlowDown": 503, "": 502, "InternalError": 500, "ExpiredToken": 400, "AccessDenied": 403, "NoSuchBucket": 404, "InvalidToken": 400, "Unauthorized": 401} {
		wantOutage(t, fmt.Sprint("StatusCode: ", status), getObject(t, answering(t, status, code).URL))
	}
	wantRecord(t, getObject(t, answering(t, 404, "NoSuchKey").URL)())
	wantRecord(t, getObject(t, answering(t, 403, "InvalidObjectState").URL)())
	wantOutage(t, "deserialization failed", getObject(t, responding(t, 404, "<html><hr <p>no route</html>").URL))

	overloaded := answering(t, 503, "")
	get := getObject(t, overloaded.URL)
	for range 100 { // The retries use up the SDK's quota.
		_ = get()
	}
	wantOutage(t, "retry quota exceeded", get)

	overloaded.Close()
	wantOutage(t, "refused", getObject(t, overloaded.URL))
	wantOutage(t, "request send failed", getObject(t, "http://"+proxy(t, overloaded.Listener.Addr().String())))
}
