package manual

import (
	"context"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

// docs/guides/s3.md
func TestObjectStoreRefusesALateWrite(t *testing.T) {
	t.Parallel()
	client, config := newBucket(t)
	objects, err := s3fence.New(patient(t), client, config)
	testutil.Must(t, err)
	writeInTurn(t, func(stamp fence.Stamp) (writer, error) {
		w, err := objects.TakeOverAs(patient(t), stamp, "events")
		return func(ctx context.Context, value string) (fence.Verdict, error) {
			object, err := w.Upload(ctx, strings.NewReader(value))
			testutil.Must(t, err)
			return w.Write(ctx, func(c *s3fence.Change) error {
				c.Put(value, object)
				return nil
			})
		}, err
	})
	snapshot, err := s3fence.Read(patient(t), client, config, "events")
	testutil.Must(t, err)
	wantValues(t, snapshot.Names(), "first", "second")
}

func newBucket(t *testing.T) (*s3.Client, s3fence.Config) {
	client := s3.New(s3.Options{
		BaseEndpoint: aws.String(cluster.S3Endpoint(cluster.S3{}.ForTest(t).Addresses()[0])),
		UsePathStyle: true,
		Region:       "us-east-1",
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: cluster.S3Admin, SecretAccessKey: cluster.S3Admin}, nil
		}),
	})
	config := s3fence.Config{Bucket: "manual", Prefix: unique("fences") + "/", Timeout: lasting.TTL}
	testutil.Await(t, patience, func() error {
		_, _ = client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &config.Bucket}) // The put shows whether it exists.
		_, err := client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &config.Bucket, Key: aws.String("ready"), Body: strings.NewReader("ready")})
		return err
	})
	return client, config
}
