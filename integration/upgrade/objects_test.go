//go:build linux

package upgrade_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const bucket = "upgrade"

func TestVersionsShareAnObjectStoreFence(t *testing.T) {
	t.Parallel()
	endpoint := createBucket(t)
	released, current := build(t, child.PreviousRelease(t), "objects")
	inBothOrders(t, released, current, func(t *testing.T, first, second string) {
		d := &deployment{T: t, name: uniqueName()}
		shareFence(d.openFence(first, endpoint), d.openFence(second, endpoint))
	})
}

func shareFence(first, second *fenceUser) {
	first.want("takeover 1", "ok")
	first.want("put op1 x a", "accepted")
	first.want("put op2 ü/y b", "accepted")
	second.want("read", "1 ab x=a ü/y=b")

	second.want("takeover 2", "ok")
	first.want("put op3 x late", "stale")
	second.want("put op1 x repeated", "duplicate")
	second.want("put op4 x c", "accepted")
	first.want("read", "2 abc x=c ü/y=b")

	// One call only lists the garbage, so the other version deletes it at once only if it reads that list.
	second.want("takeover 3", "ok")
	second.want("cleanup", "0")
	time.Sleep(3 * time.Second) // Grace, and the rounding of the store's times.
	first.want("takeover 4", "ok")
	first.want("cleanup", "3") // a, late and repeated
	first.want("put op2 x repeated", "duplicate")
	first.want("put op4 x repeated", "duplicate")
	second.want("put op5 x late", "stale")
	second.want("read", "4 abc x=c ü/y=b")
}

func createBucket(t *testing.T) (endpoint string) {
	if _, err := exec.LookPath("weed"); err != nil {
		t.Skip("this test needs weed from SeaweedFS")
	}
	endpoint = cluster.S3Endpoint(cluster.S3{}.ForTest(t).Addresses()[0])
	admin := s3.New(s3.Options{
		BaseEndpoint: &endpoint,
		UsePathStyle: true,
		Region:       "us-east-1",
		HTTPClient:   &http.Client{Transport: &http.Transport{DisableKeepAlives: true}},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: cluster.S3Admin, SecretAccessKey: cluster.S3Admin}, nil
		}),
	})
	d := &deployment{T: t}
	testutil.Await(d, patience, func() error {
		_, _ = admin.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String(bucket)}) // The put shows whether it exists.
		_, err := admin.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String(bucket), Key: aws.String("ready"), Body: strings.NewReader("ready")})
		return err
	})
	return endpoint
}

// fenceUser is a process of the program objects.
type fenceUser struct {
	*deployment
	process  *child.Process
	requests io.Writer
	answers  *bufio.Scanner
}

func (d *deployment) openFence(binary, endpoint string) *fenceUser {
	cmd := d.program(binary, endpoint, cluster.S3Writer, bucket, d.name+"/", "a name/that gets a hash")
	requests, err := cmd.StdinPipe()
	testutil.Must(d, err)
	answers, err := cmd.StdoutPipe()
	testutil.Must(d, err)
	process := child.Run(d, binary, cmd, nil)
	return &fenceUser{deployment: d, process: process, requests: requests, answers: bufio.NewScanner(answers)}
}

func (u *fenceUser) want(request, answer string) {
	u.Helper()
	_, err := fmt.Fprintln(u.requests, request)
	testutil.Must(u, err)
	u.answers.Scan()
	if got := u.answers.Text(); got != answer {
		u.Fatalf("%s: got %q, want %q", request, got, answer)
	}
}
