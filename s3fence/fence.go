package s3fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
)

// Fence is the fences under one prefix of a bucket. It is safe for concurrent use, starts no goroutine and needs no Close.
type Fence struct {
	store
	uploader *transfermanager.Client
	server   storewatch.Server
}

// New checks that the store obeys If-None-Match and If-Match, and returns [ownership.ErrInvalid] if it does not. For that
// it writes and deletes a small object under cfg.Prefix, which takes about 5 s if the store allows one write per key and
// second. A process that only reads needs no Fence; see [Read].
func New(ctx context.Context, client *s3.Client, cfg Config) (*Fence, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(ctx, client); err != nil {
		return nil, fmt.Errorf("s3fence.New: %w", err)
	}
	s := newStore(client, cfg)
	f := &Fence{store: s, uploader: s.newUploader()}
	if err := f.probe(ctx); err != nil {
		return nil, fmt.Errorf("s3fence.New: probing bucket %q: %w", cfg.Bucket, err)
	}
	return f, nil
}

var (
	// ErrSuperseded means that the head is not as this Writer left it, though no higher token is stored. Either another
	// Writer took over with the same token, or the head was deleted or restored.
	//
	// If that Writer belongs to another tenure, this one's tenure has ended. Otherwise the error matches [ownership.ErrRecoverable].
	ErrSuperseded = writeguard.Unusable(errors.New("another writer has the same token, or the head object was deleted or restored; take over again"))
	// ErrHeadMissing means that a fence has data but no head. A new head would reset the token, and CleanUp would then delete the data.
	// Stop the owners, and restore NAME/head under Config.Prefix with all objects that it lists. CleanUp then deletes the objects of
	// later writes. To give the data up instead, delete all keys under NAME/.
	ErrHeadMissing = errors.New("the fence has data, but its head object is missing; restore it, or delete all keys of the fence")
	// ErrDeleted means that an object of a Snapshot has been deleted since.
	ErrDeleted = errors.New("the object has been deleted; read a new snapshot, or raise Config.Grace")
)
