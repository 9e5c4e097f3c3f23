// Command objects uses one fence of s3fence. The upgrade test builds it against each library since release b1cf6ea, so it
// must use only that release's API.
//
//	objects ENDPOINT ACCESS_KEY BUCKET PREFIX FENCE
//
// It answers each line of its input with one line:
//
//	takeover TOKEN           "ok"
//	put OPERATION NAME TEXT  the verdict of a write that publishes TEXT and appends it to the state
//	read                     the token, the state and the objects
//	cleanup                  the number of deleted objects
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

type session struct {
	client *s3.Client
	cfg    s3fence.Config
	name   string
	fence  *s3fence.Fence
	writer *s3fence.Writer
}

func main() {
	ctx := context.Background()
	s := &session{client: newClient(os.Args[1], os.Args[2]), name: os.Args[5]}
	s.cfg = s3fence.Config{Bucket: os.Args[3], Prefix: os.Args[4], Grace: time.Second, Retention: time.Hour}
	var err error
	if s.fence, err = s3fence.New(ctx, s.client, s.cfg); err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		answer, err := s.do(ctx, strings.Fields(lines.Text()))
		if err != nil {
			log.Fatalf("%s: %v", lines.Text(), err)
		}
		fmt.Println(answer)
	}
}

// newClient names its endpoint and credentials, so that the SDK looks nothing up.
func newClient(endpoint, key string) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: &endpoint,
		UsePathStyle: true,
		Region:       "us-east-1",
		HTTPClient:   &http.Client{Transport: &http.Transport{}},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: key, SecretAccessKey: key}, nil
		}),
	})
}

func (s *session) do(ctx context.Context, words []string) (string, error) {
	switch words[0] {
	case "takeover":
		return "ok", s.takeOver(ctx, words[1])
	case "put":
		return s.put(ctx, words[1], words[2], words[3])
	case "read":
		return s.read(ctx)
	case "cleanup":
		deleted, err := s.writer.CleanUp(ctx)
		return strconv.Itoa(deleted), err
	}
	return "", fmt.Errorf("unknown request %q", words[0])
}

func (s *session) takeOver(ctx context.Context, digits string) error {
	token, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return err
	}
	s.writer, err = s.fence.TakeOverAs(ctx, fence.Stamp{Token: ownership.Token(token), Owner: "objects"}, s.name)
	return err
}

func (s *session) put(ctx context.Context, operation, name, text string) (string, error) {
	object, err := s.writer.Upload(ctx, strings.NewReader(text))
	if err != nil {
		return "", err
	}
	verdict, err := s.writer.Do(ctx, operation, func(c *s3fence.Change) error {
		c.Put(name, object)
		c.SetState(append(c.Current.State(), text...))
		return nil
	})
	if verdict == fence.Stale {
		err = nil
	}
	return verdict.String(), err
}

func (s *session) read(ctx context.Context) (string, error) {
	snapshot, err := s3fence.Read(ctx, s.client, s.cfg, s.name)
	if err != nil {
		return "", err
	}
	answer := fmt.Sprintf("%d %s", snapshot.Token(), snapshot.State())
	for _, name := range snapshot.Names() {
		data, err := snapshot.Open(ctx, name)
		if err != nil {
			return "", err
		}
		text, err := io.ReadAll(data)
		data.Close()
		if err != nil {
			return "", err
		}
		answer += fmt.Sprintf(" %s=%s", name, text)
	}
	return answer, nil
}
