//go:build linux

package s3fence_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/s3fence"
)

// cleanUntil calls CleanUp until only so many uploads, and no lists, are left. It returns how many it deleted.
func (s *site) cleanUntil(w *s3fence.Writer, uploads int) (deleted int) {
	s.Helper()
	testutil.Await(s, patience, func() error {
		n, err := w.CleanUp(s.Context())
		testutil.Must(s, err)
		deleted += n
		if data, lists := s.keys("data/"), s.keys("garbage/"); len(data) > uploads || len(lists) > 0 {
			return fmt.Errorf("%d uploads and %d lists are left", len(data), len(lists))
		}
		return nil
	})
	if left := s.keys("data/"); len(left) != uploads {
		s.Fatalf("the uploads %q are left, want %d", left, uploads)
	}
	return deleted
}

// The object is older than Grace when it is removed, and each call comes from a new owner.
func TestGraceCountsFromTheRemoval(t *testing.T) {
	t.Parallel()
	const grace = 3 * time.Second
	s := newSite(t, func(c *s3fence.Config) { c.Grace = grace })
	w := s.takeOver(1)
	s.write(w, fence.Accepted, put("a", s.upload(w, "old")))
	time.Sleep(grace + time.Second)
	snapshot := s.read()
	replacement := s.upload(w, "new")
	removed := time.Now()
	s.write(w, fence.Accepted, put("a", replacement))
	token := ownership.Token(1)
	testutil.Await(t, patience, func() error {
		token++
		_, err := s.takeOver(token).CleanUp(t.Context())
		testutil.Must(t, err)
		if lists := s.keys("garbage/"); len(lists) > 1 {
			t.Fatalf("one object is in the lists %q", lists)
		}
		if _, err := contentOf(t.Context(), snapshot, "a"); !errors.Is(err, s3fence.ErrDeleted) {
			return fmt.Errorf("the object is not deleted: %v", err)
		}
		return nil
	})
	if took := time.Since(removed); took < grace {
		t.Errorf("the object was deleted after %v", took)
	}
	s.wantContent(s.read(), "a", "new")
}

func TestCleanUpDeletesOnlyGarbage(t *testing.T) {
	t.Parallel()
	s := newSite(t, shortGrace)
	former := s.takeOver(1)
	s.write(former, fence.Accepted, put("kept", s.upload(former, "kept")))
	s.upload(former, "never published")
	w := s.takeOver(1)
	abandoned := s.upload(w, "abandoned")
	s.putKey("data/notes.txt", "not an upload")

	// This upload is stored, but its call has not returned.
	stored := make(chan struct{})
	proceed := make(chan struct{})
	s.link.once(isUpload, func(r *http.Request) (*http.Response, error) {
		response, err := detach(r)()
		close(stored)
		<-proceed
		return response, err
	})
	slow := make(chan s3fence.Object)
	go func() {
		o, _ := w.Upload(t.Context(), strings.NewReader("slow")) // The write below fails without it.
		slow <- o
	}()
	<-stored
	if deleted := s.cleanUntil(w, 3); deleted != 2 {
		t.Errorf("deleted %d objects, want 2", deleted)
	}
	close(proceed)
	s.write(w, fence.Accepted, put("slow", <-slow))
	wantError(t, s.write(w, fence.NotApplied, put("late", abandoned)), ownership.ErrInvalid, "younger than Config.Grace")
	s.wantContent(s.read(), "kept", "kept")
	s.wantContent(s.read(), "slow", "slow")
}

// The former owner has not learned of its successor, which may have the same token.
func TestAFormerOwnersCleanUpSparesLaterUploads(t *testing.T) {
	t.Parallel()
	for _, token := range []ownership.Token{1, 2} {
		s := newSite(t, shortGrace)
		former := s.takeOver(1)
		s.write(former, fence.Accepted, put("a", s.upload(former, "removed")))
		s.write(former, fence.Accepted, remove("a"))
		w := s.takeOver(token)
		s.write(w, fence.Accepted, put("b", s.upload(w, "published")))
		waiting := s.upload(w, "waiting")
		s.cleanUntil(former, 2)
		s.write(w, fence.Accepted, put("c", waiting))
		s.wantContent(s.read(), "b", "published")
		s.wantContent(s.read(), "c", "waiting")
	}
}

func TestCleanUpSettlesAnUnknownWriteFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t, shortGrace)
	w := s.takeOver(1)
	s.upload(w, "garbage")
	s.abandon(w, fencetest.LoseAnswer, put("a", s.upload(w, "text")))
	s.cleanUntil(w, 1)
	s.wantContent(s.read(), "a", "text")
}

func TestCleanUpSparesWhatARestoredHeadHas(t *testing.T) {
	t.Parallel()
	s := newSite(t, shortGrace)
	w := s.takeOver(1)
	s.write(w, fence.Accepted, put("a", s.upload(w, "text")))
	backup := s.getKey("head")
	s.write(w, fence.Accepted, remove("a"))
	_, err := w.CleanUp(t.Context())
	testutil.Must(t, err)
	s.putKey("head", backup)
	s.cleanUntil(s.takeOver(2), 1)
	s.wantContent(s.read(), "a", "text")
}

// A listing and a delete have at most 1,000 keys.
func TestCleanUpOfManyObjects(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	s := newSite(t, shortGrace)
	former := s.takeOver(1)
	const workers, each = 8, 130
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for range each {
				if _, err := former.Upload(t.Context(), strings.NewReader("")); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	s.link.add(&rule{match: isDelete, times: -1, handle: func(r *http.Request) (*http.Response, error) {
		if n := strings.Count(bodyOf(r), "<Key>"); n > 1000 {
			t.Errorf("a delete has %d keys", n)
		}
		return direct.RoundTrip(r)
	}})
	w := s.takeOver(2)
	_, err := w.CleanUp(t.Context())
	testutil.Must(t, err)
	lists := s.keys("garbage/")
	list, err := getObject(t.Context(), s.plain, lists[0])
	if n := strings.Count(list, `"1-1-`); err != nil || n != workers*each {
		t.Errorf("the first list has %d uploads (%v)", n, err)
	}
	if deleted := s.cleanUntil(w, 0); deleted != workers*each {
		t.Errorf("deleted %d objects", deleted)
	}
}

// S3 answers 200, and lists the keys that it has not deleted.
func TestAKeyThatCannotBeDeletedDoesNotStopTheCleanUp(t *testing.T) {
	t.Parallel()
	s := newSite(t, shortGrace)
	locked := s.upload(s.takeOver(1), "locked")
	w := s.takeOver(2)
	unlock := s.link.add(&rule{match: isDelete, times: -1, handle: func(r *http.Request) (*http.Response, error) {
		if !strings.Contains(bodyOf(r), locked.Key) {
			return direct.RoundTrip(r)
		}
		return answer(http.StatusOK, "<DeleteResult><Error><Key>k</Key><Code>AccessDenied</Code></Error></DeleteResult>")(r)
	}})
	awaitRefusal := func(wantDeleted int) {
		testutil.Await(t, patience, func() error {
			deleted, err := w.CleanUp(t.Context())
			if err == nil || deleted != wantDeleted {
				return fmt.Errorf("deleted %d objects: %v", deleted, err)
			}
			wantError(t, err, fs.ErrPermission, "s3:DeleteObject")
			return nil
		})
	}
	awaitRefusal(0)
	s.write(w, fence.Accepted, put("a", s.upload(w, "garbage")))
	s.write(w, fence.Accepted, remove("a"))
	awaitRefusal(1)
	unlock()
	s.cleanUntil(w, 0)
}

// bodyOf reads a request's body, and leaves it readable.
func bodyOf(r *http.Request) string {
	body, _ := io.ReadAll(r.Body) // It is in memory.
	r.Body = io.NopCloser(bytes.NewReader(body))
	return string(body)
}
