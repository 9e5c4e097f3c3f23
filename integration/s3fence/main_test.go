//go:build linux

// Package s3fence_test runs package s3fence on SeaweedFS.
package s3fence_test

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/s3fence"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(compactorVariable); spec != "" {
		runCompactor(spec)
		return
	}
	os.Exit(cluster.Run(m))
}

const bucket = "tenure"

// direct uses no proxy from the environment.
var direct = &http.Transport{MaxIdleConnsPerHost: 64}

// newClient names its endpoint and credentials, so that the SDK looks nothing up.
func newClient(endpoint, user string, transport http.RoundTripper) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: &endpoint,
		UsePathStyle: true,
		Region:       "us-east-1",
		HTTPClient:   &http.Client{Transport: transport},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: user, SecretAccessKey: user}, nil
		}),
	})
}

func createBucket(t testing.TB, c *cluster.Cluster) (endpoint string) {
	endpoint = cluster.S3Endpoint(c.Addresses()[0])
	admin := newClient(endpoint, cluster.S3Admin, direct)
	testutil.Await(t, patience, func() error {
		_, _ = admin.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String(bucket)}) // The put shows whether it exists.
		_, err := admin.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String(bucket), Key: aws.String("ready"), Body: strings.NewReader("ready")})
		return err
	})
	return endpoint
}

var shared struct {
	sync.Mutex
	endpoint string
}

func sharedEndpoint(t testing.TB) string {
	shared.Lock()
	defer shared.Unlock()
	if shared.endpoint == "" {
		shared.endpoint = createBucket(t, cluster.S3{}.ForTest(t))
	}
	return shared.endpoint
}

// site is one test's prefix, with a Fence whose requests can be changed.
type site struct {
	testing.TB
	*s3fence.Fence
	endpoint string
	cfg      s3fence.Config
	link     *link
	plain    *s3.Client // It bypasses link.
	events   *events
}

func newSite(t testing.TB, change ...func(*s3fence.Config)) *site {
	return newSiteAt(t, sharedEndpoint(t), change...)
}

func newSiteAt(t testing.TB, endpoint string, change ...func(*s3fence.Config)) *site {
	s := &site{TB: t, endpoint: endpoint, link: new(link), events: new(events)}
	s.plain = newClient(endpoint, cluster.S3Writer, direct)
	s.cfg = s3fence.Config{Bucket: bucket, Prefix: rand.Text() + "/", Retention: time.Hour, Hooks: ownership.Hooks{s.events}}
	for _, f := range change {
		f(&s.cfg)
	}
	testutil.Await(t, patience, func() (err error) { // The server can be too busy for a short Timeout.
		s.Fence, err = s3fence.New(t.Context(), newClient(endpoint, cluster.S3Writer, s.link), s.cfg)
		if errors.Is(err, ownership.ErrInvalid) {
			t.Fatal(err)
		}
		return err
	})
	return s
}

func shortGrace(c *s3fence.Config) { c.Grace = time.Second }

const name = "table"

func (s *site) takeOver(token ownership.Token) *s3fence.Writer {
	s.Helper()
	w, err := s.TakeOverAs(s.Context(), fence.Stamp{Token: token}, name)
	testutil.Must(s, err)
	return w
}

func (s *site) read() *s3fence.Snapshot {
	s.Helper()
	snapshot, err := s3fence.Read(s.Context(), s.plain, s.cfg, name)
	testutil.Must(s, err)
	return snapshot
}

func (s *site) upload(w *s3fence.Writer, text string) s3fence.Object {
	s.Helper()
	o, err := w.Upload(s.Context(), strings.NewReader(text))
	testutil.Must(s, err)
	return o
}

// write expects a verdict, and returns its error.
func (s *site) write(w *s3fence.Writer, want fence.Verdict, fn s3fence.Func) error {
	s.Helper()
	verdict, err := w.Write(s.Context(), fn)
	if verdict != want {
		s.Fatalf("got %v (%v), want %v", verdict, err, want)
	}
	return err
}

func put(name string, o s3fence.Object) s3fence.Func {
	return func(c *s3fence.Change) error {
		c.Put(name, o)
		return nil
	}
}

func remove(name string) s3fence.Func {
	return func(c *s3fence.Change) error {
		c.Remove(name)
		return nil
	}
}

func appendState(text string) s3fence.Func {
	return func(c *s3fence.Change) error {
		c.SetState(append(c.Current.State(), text...))
		return nil
	}
}

func (s *site) wantState(want string) {
	s.Helper()
	if got := string(s.read().State()); got != want {
		s.Fatalf("the state is %q, want %q", got, want)
	}
}

func contentOf(ctx context.Context, snapshot *s3fence.Snapshot, name string) (string, error) {
	data, err := snapshot.Open(ctx, name)
	if err != nil {
		return "", err
	}
	defer data.Close()
	text, err := io.ReadAll(data)
	return string(text), err
}

func (s *site) wantContent(snapshot *s3fence.Snapshot, name, want string) {
	s.Helper()
	if got, err := contentOf(s.Context(), snapshot, name); err != nil || got != want {
		s.Fatalf("%s has %.40q (%v), want %.40q", name, got, err, want)
	}
}

func (s *site) key(path string) *string { return aws.String(s.cfg.Prefix + name + "/" + path) }

func (s *site) putKey(path, text string) {
	s.Helper()
	_, err := s.plain.PutObject(s.Context(), &s3.PutObjectInput{Bucket: aws.String(bucket), Key: s.key(path), Body: strings.NewReader(text)})
	testutil.Must(s, err)
}

func (s *site) getKey(path string) string {
	s.Helper()
	text, err := getObject(s.Context(), s.plain, *s.key(path))
	testutil.Must(s, err)
	return text
}

func getObject(ctx context.Context, client *s3.Client, key string) (string, error) {
	out, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: aws.String(bucket), Key: &key})
	if err != nil {
		return "", err
	}
	defer out.Body.Close()
	text, err := io.ReadAll(out.Body)
	return string(text), err
}

func (s *site) deleteKey(path string) {
	s.Helper()
	_, err := s.plain.DeleteObject(s.Context(), &s3.DeleteObjectInput{Bucket: aws.String(bucket), Key: s.key(path)})
	testutil.Must(s, err)
}

func listKeys(ctx context.Context, client *s3.Client, prefix string) (keys []string, _ error) {
	for pages := s3.NewListObjectsV2Paginator(client, &s3.ListObjectsV2Input{Bucket: aws.String(bucket), Prefix: &prefix}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
	}
	return keys, nil
}

func (s *site) keys(path string) []string {
	s.Helper()
	keys, err := listKeys(s.Context(), s.plain, *s.key(path))
	testutil.Must(s, err)
	return keys
}

// events records what the hooks receive.
type events struct {
	onTrouble func() // It may be nil.

	mu   sync.Mutex
	list []string
}

func (e *events) add(event string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, event)
}

func (e *events) OnVerdict(v fence.VerdictEvent)     { e.add(v.Verdict.String()) }
func (e *events) OnUnknown(u ownership.UnknownEvent) { e.add("outcome " + u.Resolved.String()) }

func (e *events) OnTrouble(ownership.TroubleEvent) {
	e.add("trouble")
	if e.onTrouble != nil {
		e.onTrouble()
	}
}

// take returns the events since the last call.
func (e *events) take() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := strings.Join(e.list, ", ")
	e.list = nil
	return text
}

func wantError(t testing.TB, err, target error, text string) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, target, text)
	}
}

// patience limits a wait for a condition.
const patience = 2 * time.Minute
