package s3fence

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// The Server headers of stores whose faults the probe's requests do not show.
const (
	serverMinIO  = "MinIO"
	serverGoogle = "UploadServer"
)

var (
	errMissingKey = ownership.Invalid("a put with If-Match on a missing key", "accepted", "must be refused",
		"upgrade the store; MinIO has this fault before 2025-09-06")
	errMinIO = ownership.Invalid("the store", "MinIO",
		"must check every condition, which its releases through 2025-10-15 skip while they lack a read quorum",
		"use a build from 2025-10-24 or later and set Config.AllowMinIO, because MinIO does not tell its version")
	errGoogle = ownership.Invalid("the store", "Google Cloud Storage", "must obey If-Match on writes, but does so only on reads", "use another store")
)

// probe checks the conditions on new keys. A transient failure leaves a key in an unknown state, so each attempt has its own.
func (s store) probe(ctx context.Context) error {
	return newShortRetrier(ctx).do(func() error {
		p := &prober{ctx: ctx, store: s, prefix: s.cfg.Prefix + "_probe/"}
		defer p.deleteObjects()
		err := p.checkConditions()
		switch {
		case err == nil && p.server == serverMinIO && !s.cfg.AllowMinIO:
			return errMinIO
		case err != nil && p.server == serverGoogle && !isTransient(err): // It usually refuses the SDK's signature first.
			return fmt.Errorf("%w: %w", errGoogle, err)
		}
		return err
	})
}

// prober is one attempt of the probe.
type prober struct {
	ctx     context.Context
	store   store
	prefix  string
	written []string // The ids of the objects that may exist.
	server  string
}

func (p *prober) checkConditions() error {
	id := newID()
	first := p.put(id, "", "1")
	if err := p.wantApplied(first, "If-None-Match on a new key"); err != nil {
		return err
	}
	if err := wantRefused(p.put(id, "", "2"), "If-None-Match on an existing key"); err != nil {
		return err
	}
	second := p.put(id, first.etag, "3")
	if err := p.wantApplied(second, "If-Match with the current ETag"); err != nil {
		return err
	}
	if err := wantRefused(p.put(id, first.etag, "4"), "If-Match with an old ETag"); err != nil {
		return err
	}
	if err := p.checkRead(id, "3", second.etag); err != nil {
		return err
	}
	return p.checkMissingKey(second.etag)
}

func (p *prober) checkRead(id, written, etag string) error {
	body, read, err := p.store.get(p.ctx, p.prefix+id)
	if err != nil {
		return err
	}
	if string(body) != written {
		return errUnsuitable("a read after a write", fmt.Sprintf("answered with %.20q", body), "must return the last accepted write")
	}
	if read.etag == etag {
		return nil
	}
	return p.wantApplied(p.put(id, read.etag, "5"), "If-Match with the ETag of a read")
}

// checkMissingKey refuses a store on which any former owner could replace a deleted head with its own.
func (p *prober) checkMissingKey(etag string) error {
	res := p.put(newID(), etag, "6")
	if res.err == nil {
		return errMissingKey
	}
	switch statusOf(res.err) {
	case http.StatusPreconditionFailed, http.StatusNotFound, http.StatusForbidden: // A denial can hide that a key is missing.
		return nil
	}
	return res.err
}

func (p *prober) put(id, etag, body string) putResult {
	for r := newRetrier(p.ctx); ; {
		res := p.store.put(p.ctx, p.prefix+id, etag, []byte(body))
		p.note(id, res)
		if !r.waitIfThrottled(res.err) {
			return res
		}
	}
}

func (p *prober) note(id string, res putResult) {
	p.server = res.server
	if (res.err == nil || res.unknown) && !slices.Contains(p.written, id) {
		p.written = append(p.written, id)
	}
}

// deleteObjects ignores errors. A few bytes remain then, and only CleanUp needs the permission.
func (p *prober) deleteObjects() {
	for r := newRetrier(p.ctx); len(p.written) > 0; {
		ctx, cancel := context.WithTimeout(p.ctx, time.Second)
		_, err := p.store.deleteAll(ctx, p.prefix, p.written)
		cancel()
		if !r.waitIfThrottled(err) {
			return
		}
	}
}

func (p *prober) wantApplied(res putResult, what string) error {
	if !isRefused(res.err) && !p.isUnsupported(res.err) {
		return res.err
	}
	unsuitable := errUnsuitable("a put with "+what, fmt.Sprintf("refused (HTTP %d)", statusOf(res.err)), "must be accepted")
	return fmt.Errorf("%w: %w", unsuitable, res.err)
}

// isUnsupported reports whether a put failed because it had a condition. A 400 has many causes, so it tries a put without one.
func (p *prober) isUnsupported(err error) bool {
	if statusOf(err) != http.StatusBadRequest || isTransient(err) {
		return statusOf(err) == http.StatusNotImplemented
	}
	id := newID()
	res := p.store.send(p.ctx, p.store.putInput(p.prefix+id, []byte("0")))
	p.note(id, res)
	return res.err == nil
}

func wantRefused(res putResult, what string) error {
	if res.err == nil {
		return errUnsuitable("a put with "+what, "accepted", "must be refused")
	}
	if isRefused(res.err) {
		return nil
	}
	return res.err
}

func errUnsuitable(request, result, rule string) error {
	return ownership.Invalid(request, result, rule, "use a store with conditional writes, and no proxy that caches or changes its requests")
}
