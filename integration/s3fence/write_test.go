//go:build linux

package s3fence_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/s3fence"
)

func TestOneRequestPublishesAndRemovesObjects(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	_, err := s3fence.Read(t.Context(), s.plain, s.cfg, name)
	wantError(t, err, fs.ErrNotExist, name+"/head")
	w := s.takeOver(1)
	s.write(w, fence.Accepted, put("old", s.upload(w, "old")))
	s.write(w, fence.Accepted, put("kept", s.upload(w, "kept")))
	empty := s.upload(w, "")
	added := s.upload(w, "new")
	before := s.read()
	requests := s.link.requests.Load()
	s.write(w, fence.Accepted, func(c *s3fence.Change) error {
		kept, _ := c.Current.Object("kept")
		c.Put("renamed", kept)
		c.Remove("kept")
		c.Remove("old")
		c.Remove("never there")
		c.Put("../\x00 é", added)
		c.Put("empty", empty)
		c.SetState([]byte{0, 255})
		return nil
	})
	if n := s.link.requests.Load() - requests; n != 1 {
		t.Errorf("the write took %d requests", n)
	}
	for _, after := range []*s3fence.Snapshot{s.read(), w.Snapshot(), s.takeOver(2).Snapshot()} {
		if !slices.Equal(after.Names(), []string{"../\x00 é", "empty", "renamed"}) || !bytes.Equal(after.State(), []byte{0, 255}) {
			t.Fatalf("names %q, state %q", after.Names(), after.State())
		}
		s.wantContent(after, "../\x00 é", "new")
		s.wantContent(after, "empty", "")
		s.wantContent(after, "renamed", "kept")
	}
	if !slices.Equal(before.Names(), []string{"kept", "old"}) || !strings.Contains(added.Key, "/data/1-") {
		t.Errorf("the earlier snapshot has %q, and the upload has the key %s", before.Names(), added.Key)
	}
	s.wantContent(before, "old", "old")
	_, err = before.Open(t.Context(), "empty")
	wantError(t, err, fs.ErrNotExist, `"empty"`)
}

func TestMultipartUpload(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(1)
	text := strings.Repeat(rand.Text(), 700_000)
	isSecondPart := func(r *http.Request) bool { return r.URL.Query().Get("partNumber") == "2" }
	s.link.add(&rule{match: isSecondPart, times: 4, handle: refuse(http.StatusServiceUnavailable, "SlowDown")}) // The SDK gives up after 3.
	s.write(w, fence.Accepted, put("large", s.upload(w, text)))
	s.wantContent(s.read(), "large", text)

	broken := errors.New("the disk failed")
	for _, end := range []io.Reader{iotest.ErrReader(broken), iotest.ErrReader(io.ErrUnexpectedEOF), (*bytes.Buffer)(nil)} {
		if o, err := w.Upload(t.Context(), io.MultiReader(strings.NewReader(text[:9<<20]), end)); err == nil {
			t.Errorf("uploaded %+v from a reader that failed", o)
		}
	}
	open, err := s.plain.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: aws.String(bucket), Prefix: s.key("")})
	testutil.Must(t, err)
	if len(open.Uploads) != 0 || len(s.keys("data/")) != 1 {
		t.Errorf("%d uploads are open, and the keys are %q", len(open.Uploads), s.keys("data/"))
	}
}

func TestFencesWithSimilarNamesAreApart(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	names := []string{"a", "a/", "a/data", "a/head", "a-", "a%2F", "..", "../a", "_probe", "é \x01", strings.Repeat("x", s3fence.MaxName)}
	for i, name := range names {
		w, err := s.TakeOverAs(t.Context(), fence.Stamp{Token: ownership.Token(100 - i)}, name)
		testutil.Must(t, err)
		s.write(w, fence.Accepted, put("name", s.upload(w, name)))
	}
	for _, name := range names {
		snapshot, err := s3fence.Read(t.Context(), s.plain, s.cfg, name)
		testutil.Must(t, err)
		s.wantContent(snapshot, "name", name)
	}
}

func TestInvalidWritesChangeNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	former := s.takeOver(1)
	foreign := s.upload(former, "of another writer")
	w := s.takeOver(2)
	removed := s.upload(w, "removed")
	s.write(w, fence.Accepted, put("removed", removed))
	s.write(w, fence.Accepted, remove("removed"))
	fresh := s.upload(w, "fresh")
	putMany := func(n int) s3fence.Func {
		return func(c *s3fence.Change) error {
			for i := range n {
				c.Put(fmt.Sprint(i), fresh)
			}
			return nil
		}
	}
	head := s.getKey("head")
	for _, c := range []struct {
		want string
		fn   s3fence.Func
	}{
		{"fn is nil", nil},
		{"at most 65536", appendState(strings.Repeat("x", s3fence.MaxState+1))},
		{"at most 10000", putMany(s3fence.MaxObjects + 1)},
		{"1 to 512 bytes", put("", fresh)},
		{"1 to 512 bytes", put("\xff", fresh)},
		{"1 to 512 bytes", put(strings.Repeat("x", s3fence.MaxName+1), fresh)},
		{"upload it again", put("a", s3fence.Object{})},
		{"upload it again", put("a", foreign)},
		{"upload it again", put("a", removed)},
		{"upload it again", put("a", s3fence.Object{Key: fresh.Key, Size: 1})},
	} {
		wantError(t, s.write(w, fence.NotApplied, c.fn), ownership.ErrInvalid, c.want)
	}
	wantError(t, s.write(w, fence.NotApplied, func(*s3fence.Change) error { return io.EOF }), io.EOF, "")
	s.write(w, fence.NotApplied, func(c *s3fence.Change) error {
		c.Put("a", fresh)
		panic("boom")
	})
	if s.getKey("head") != head || len(w.Snapshot().Names()) != 0 {
		t.Fatal("a refused write has changed the fence")
	}
	s.write(w, fence.Accepted, putMany(s3fence.MaxObjects))
	s.write(w, fence.Accepted, appendState(strings.Repeat("x", s3fence.MaxState)))
	if got := s.read(); len(got.Names()) != s3fence.MaxObjects || len(got.State()) != s3fence.MaxState {
		t.Fatalf("%d objects and %d bytes of state", len(got.Names()), len(got.State()))
	}
}

func TestOperationIDsExpireAndAreBounded(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *s3fence.Config) { c.Retention = time.Second })
	w := s.takeOver(1)
	began := time.Now()
	testutil.Await(t, patience, func() error {
		_, err := w.Do(t.Context(), "id", appendState("x"))
		testutil.Must(t, err)
		if len(w.Snapshot().State()) < 2 {
			return errors.New("the id has not expired")
		}
		return nil
	})
	if took := time.Since(began); took < time.Second {
		t.Errorf("the id expired after %v", took)
	}

	var ids []string
	for i := range s3fence.MaxOperations {
		ids = append(ids, fmt.Sprintf(`"%d":%d`, i, time.Now().Add(time.Hour).Unix()))
	}
	s.putKey("head", `{"v":1,"token":1,"generation":1,"commit":"x","operations":{`+strings.Join(ids, ",")+`}}`)
	w = s.takeOver(2)
	_, err := w.Do(t.Context(), "one more", appendState("x"))
	wantError(t, err, ownership.ErrInvalid, "at most 10000 within Config.Retention")
	s.write(w, fence.Accepted, appendState("y"))
	s.wantState("y")
}

func TestAnEndedTenureSendsNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	own, control, err := memory.NewControlled("owner")
	testutil.Must(t, err)
	defer own.Close(t.Context())
	tenure, err := own.Acquire(t.Context(), name)
	testutil.Must(t, err)
	defer tenure.Release(t.Context())
	w, err := s.TakeOver(t.Context(), tenure, name)
	testutil.Must(t, err)
	testutil.Must(t, control.Lose(name))
	requests := s.link.requests.Load()
	writeErr := s.write(w, fence.NotApplied, appendState("x"))
	_, uploadErr := w.Upload(t.Context(), strings.NewReader("x"))
	_, cleanErr := w.CleanUp(t.Context())
	_, takeOverErr := s.TakeOver(t.Context(), tenure, name)
	for _, err := range []error{writeErr, uploadErr, cleanErr, takeOverErr} {
		wantError(t, err, ownership.ErrLost, "")
	}
	if n := s.link.requests.Load() - requests; n != 0 {
		t.Errorf("%d requests were sent", n)
	}
}

func TestMissingPermissionsAreNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	w := s.takeOver(1)
	s.write(w, fence.Accepted, put("a", s.upload(w, "text")))
	reader := newClient(s.endpoint, cluster.S3Reader, direct)
	snapshot, err := s3fence.Read(t.Context(), reader, s.cfg, name)
	testutil.Must(t, err)
	s.wantContent(snapshot, "a", "text")
	_, err = s3fence.New(t.Context(), reader, s.cfg)
	wantError(t, err, fs.ErrPermission, "allow s3:PutObject")
}

func TestInvalidArguments(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(c *s3fence.Config) { c.Retention = 0 })
	for want, cfg := range map[string]s3fence.Config{
		`Bucket is ""`:      {},
		`Bucket is "b/c"`:   {Bucket: "b/c"},
		`Prefix is "a"`:     {Bucket: bucket, Prefix: "a"},
		`Prefix is "/a/"`:   {Bucket: bucket, Prefix: "/a/"},
		`Prefix is "a/../"`: {Bucket: bucket, Prefix: "a/../"},
		`Grace is 60ns`:     {Bucket: bucket, Grace: 60},
		`Retention is -1ns`: {Bucket: bucket, Retention: -1},
		`Timeout is 5ns`:    {Bucket: bucket, Timeout: 5},
	} {
		_, err := s3fence.New(t.Context(), s.plain, cfg)
		wantError(t, err, ownership.ErrInvalid, want)
	}
	var none context.Context
	_, err := s3fence.Read(none, nil, s.cfg, "")
	for _, want := range []string{"ctx is nil", "client is nil", `name is ""`} {
		wantError(t, err, ownership.ErrInvalid, want)
	}
	_, err = s.takeOver(1).Do(t.Context(), "id", appendState("x"))
	wantError(t, err, ownership.ErrInvalid, "Retention is 0")
	_, err = (*s3fence.Fence)(nil).TakeOverAs(t.Context(), fence.Stamp{Token: 1}, name)
	wantError(t, err, ownership.ErrInvalid, "Fence is nil")
	_, err = (*s3fence.Writer)(nil).CleanUp(t.Context())
	wantError(t, err, ownership.ErrInvalid, "Writer is nil")
}

// These texts and keys are format 1. Later releases must read them.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	s := newSite(t, shortGrace)
	const used, garbage = "7-3-AAAAAAAAAAAAAAAAAAAAAAAAAA", "7-3-BBBBBBBBBBBBBBBBBBBBBBBBBB"
	s.putKey("data/"+used, "text")
	s.putKey("data/"+garbage, "old")
	s.putKey("garbage/CCCCCCCCCCCCCCCCCCCCCCCCCC", `{"v":1,"uploads":["`+garbage+`"]}`)
	s.putKey("head", `{"v":1,"token":7,"generation":3,"owner":"a#1","commit":"D","replaced":["E"],"operations":{"pWFFJwzms769HdAStzlIZw":4000000000},`+
		`"state":"c3RhdGU=","objects":[{"name":"a","upload":"`+used+`","size":4}]}`)
	_, err := s.TakeOverAs(t.Context(), fence.Stamp{Token: 6}, name)
	wantError(t, err, fence.ErrStale, "token 7")
	w := s.takeOver(7)
	s.wantState("state")
	if verdict, err := w.Do(t.Context(), "id", appendState("x")); verdict != fence.Duplicate {
		t.Errorf("got %v, %v", verdict, err)
	}
	s.cleanUntil(w, 1)
	s.wantContent(s.read(), "a", "text")

	_, err = s.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, "orders/7")
	testutil.Must(t, err)
	_, err = getObject(t.Context(), s.plain, s.cfg.Prefix+"orders-7=d1ff3022d4f17f54698af5e32653d7fc/head")
	testutil.Must(t, err)

	for text, want := range map[string]string{`{"v":2,"token":"x"}`: "upgrade this process", "": "restore it", `{"v":1}`: "restore it"} {
		s.putKey("head", text)
		_, err := s.TakeOverAs(t.Context(), fence.Stamp{Token: 9}, name)
		wantError(t, err, ownership.ErrInvalid, want)
		if s.getKey("head") != text {
			t.Fatal("the head was replaced")
		}
	}
}
