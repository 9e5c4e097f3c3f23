package s3fence

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Snapshot is a fence's content after one write. It never changes, and is safe for concurrent use. Its objects stay
// readable for at least Config.Grace after a later write has removed them.
type Snapshot struct {
	store  store
	folder folder
	head   head
}

// Object is uploaded data.
type Object struct {
	// Key is its key in the bucket, for requests such as a ranged GetObject.
	Key  string
	Size int64
}

// Read returns the latest snapshot of the named fence. It needs no tenure, and uses only the Bucket, Prefix and Timeout
// of cfg. The error matches [fs.ErrNotExist] if no owner has taken over yet, and [ErrHeadMissing] if the head
// was deleted.
func Read(ctx context.Context, client *s3.Client, cfg Config, name string) (*Snapshot, error) {
	cfg = cfg.withDefaults()
	if err := errors.Join(cfg.validate(ctx, client), checkName("name", name)); err != nil {
		return nil, fmt.Errorf("s3fence.Read: %w", err)
	}
	s := newStore(client, cfg)
	f := folderOf(cfg.Prefix, name)
	stored, err := newShortRetrier(ctx).readHeadOrCheckEmpty(s, f)
	if err == nil && !stored.exists() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, fmt.Errorf("reading s3://%s/%s: %w", cfg.Bucket, f.head(), err)
	}
	return &Snapshot{store: s, folder: f, head: stored.head}, nil
}

// Token returns the highest token that the fence had accepted.
func (s *Snapshot) Token() ownership.Token { return s.head.Token }

// State returns a copy of the state. It is empty until a write sets it.
func (s *Snapshot) State() []byte { return bytes.Clone(s.head.State) }

// Names returns the names of the objects, sorted.
func (s *Snapshot) Names() []string {
	names := make([]string, len(s.head.Objects))
	for i, o := range s.head.Objects {
		names[i] = o.Name
	}
	return names
}

// Object returns the object that has a name, if there is one.
func (s *Snapshot) Object(name string) (Object, bool) {
	i, found := slices.BinarySearchFunc(s.head.Objects, name, func(o storedObject, name string) int { return strings.Compare(o.Name, name) })
	if !found {
		return Object{}, false
	}
	o := s.head.Objects[i]
	return Object{Key: s.folder.data() + o.Upload, Size: o.Size}, true
}

// Open returns the data of the named object. ctx also bounds the reading, and the caller must close the result. The error
// matches [fs.ErrNotExist] if the snapshot has no such name, and [ErrDeleted] if the data is gone.
func (s *Snapshot) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	data, err := s.open(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("opening object %.80q of s3://%s/%s: %w", name, s.store.cfg.Bucket, s.folder, err)
	}
	return data, nil
}

func (s *Snapshot) open(ctx context.Context, name string) (io.ReadCloser, error) {
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	o, found := s.Object(name)
	if !found {
		return nil, fs.ErrNotExist
	}
	out, err := s.store.transferClient().GetObject(ctx, &s3.GetObjectInput{Bucket: &s.store.cfg.Bucket, Key: &o.Key})
	if isMissing(err) {
		return nil, fmt.Errorf("%w: %w", ErrDeleted, err)
	}
	if err != nil {
		return nil, s.store.explain(ctx, err, toRead)
	}
	if out.ContentLength != nil && *out.ContentLength != o.Size {
		out.Body.Close()
		return nil, fmt.Errorf("%s has %d bytes, but %d were uploaded; something else has written that key", o.Key, *out.ContentLength, o.Size)
	}
	return out.Body, nil
}
