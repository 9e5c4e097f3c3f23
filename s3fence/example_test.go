package s3fence_test

import (
	"context"
	"io"
	"log"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/s3fence"
)

// An owner publishes a report, and a reader prints it. The program needs an object store with the bucket "lake".
func Example() {
	ctx := context.Background()
	var awsConfig aws.Config // Load yours with the AWS SDK's config.LoadDefaultConfig.
	client := s3.NewFromConfig(awsConfig)
	cfg := s3fence.Config{Bucket: "lake"}
	f, err := s3fence.New(ctx, client, cfg)
	if err != nil {
		log.Fatal(err)
	}
	// A service must use cassandra.Open or kafka.Open, because the tokens of package memory start at 1 in every process.
	own, err := memory.New("replica-1")
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(context.WithoutCancel(ctx))

	err = ownership.Run(ctx, own, "reports", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := f.TakeOver(ctx, t, "reports") // From here on, earlier owners cannot write.
		if err != nil {
			return err
		}
		report, err := w.Upload(ctx, strings.NewReader("42 orders\n")) // Readers do not see the upload yet.
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, func(c *s3fence.Change) error {
			c.Put("daily", report)
			return nil
		})
		if err != nil {
			return err
		}
		_, err = w.CleanUp(ctx) // Regular calls delete replaced objects and unpublished uploads.
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	snapshot, err := s3fence.Read(ctx, client, cfg, "reports") // A reader needs no tenure.
	if err != nil {
		log.Fatal(err)
	}
	data, err := snapshot.Open(ctx, "daily")
	if err != nil {
		log.Fatal(err)
	}
	defer data.Close()
	if _, err := io.Copy(os.Stdout, data); err != nil {
		log.Fatal(err)
	}
}
