package hostile_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The truth is what a SERIAL read past the proxies says, in statements of this
// test's own.

// sessionRow is what the table says of a session.
type sessionRow struct {
	found, dead bool
	seq         int64
}

func (r sessionRow) alive() bool { return r.found && !r.dead && r.seq >= 0 }

// renewals is the count in seq; below it is a random number of 16 bits.
func (r sessionRow) renewals() int64 { return r.seq >> 16 }

// grantRow is what the table says of a resource. attempt is the zero uuid where it
// is free.
type grantRow struct {
	fence, held      int64
	session, attempt gocql.UUID
}

func (r grantRow) free() bool { return r.attempt == gocql.UUID{} }

// fenceRow is what the user's table says of a partition.
type fenceRow struct {
	fence, seq int64
	value      string // of the item asked for
}

// serial reads one row linearizably, however often the servers are too busy.
func (b *bed) serial(ctx context.Context, cql string, args []any, into ...any) (found bool, err error) {
	for range 20 {
		try, cancel := context.WithTimeout(ctx, 10*time.Second)
		err = b.direct.Query(cql, args...).WithContext(try).Consistency(gocql.Consistency(gocql.Serial)).RetryPolicy(cqldriver.NoRetry).Scan(into...)
		cancel()
		switch {
		case err == nil:
			return true, nil
		case errors.Is(err, gocql.ErrNotFound):
			return false, nil
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		}
		time.Sleep(50 * time.Millisecond)
	}
	return false, fmt.Errorf("reading the truth: %w", err)
}

func (b *bed) readSession(ctx context.Context, cfg cassandra.Config, id string) (sessionRow, error) {
	u, err := gocql.ParseUUID(id)
	if err != nil {
		return sessionRow{}, err
	}
	var seq *int64
	var dead *bool
	_, err = b.serial(ctx, "SELECT seq, dead FROM "+cfg.Keyspace+"."+cqlname.SessionTable+" WHERE id = ?", []any{u}, &seq, &dead)
	r := sessionRow{found: seq != nil, dead: dead != nil && *dead}
	if seq != nil {
		r.seq = *seq
	}
	return r, err
}

// bucketOf returns the bucket of a resource, which is no secret of the store.
func (b *bed) bucketOf(cfg cassandra.Config, resource string) (string, error) {
	s, err := cassandra.NewStore(b.direct, cfg)
	if err != nil {
		return "", err
	}
	return s.Bucket(resource), nil
}

func (b *bed) readGrant(ctx context.Context, cfg cassandra.Config, resource string) (grantRow, error) {
	bucket, err := b.bucketOf(cfg, resource)
	if err != nil {
		return grantRow{}, err
	}
	var r grantRow
	var fence, held *int64
	var session, attempt *gocql.UUID
	table := cfg.Keyspace + "." + cqlname.OwnershipTable
	if _, err := b.serial(ctx, "SELECT fence, held, session, attempt FROM "+table+" WHERE bucket = ? AND resource = ?",
		[]any{bucket, resource}, &fence, &held, &session, &attempt); err != nil {
		return r, err
	}
	if fence == nil { // a row that is absent brings no fence
		if _, err := b.serial(ctx, "SELECT fence FROM "+table+" WHERE bucket = ? LIMIT 1", []any{bucket}, &fence); err != nil {
			return r, err
		}
	}
	if fence != nil {
		r.fence = *fence
	}
	if held != nil {
		r.held = *held
	}
	if session != nil {
		r.session = *session
	}
	if attempt != nil {
		r.attempt = *attempt
	}
	return r, nil
}

func (b *bed) readFence(ctx context.Context, id string, item int) (fenceRow, error) {
	var r fenceRow
	var fence, seq *int64
	var value *string
	table := b.single.Keyspace + "." + userTable
	if _, err := b.serial(ctx, "SELECT fence, fence_seq FROM "+table+" WHERE id = ? LIMIT 1", []any{id}, &fence, &seq); err != nil {
		return r, err
	}
	if _, err := b.serial(ctx, "SELECT value FROM "+table+" WHERE id = ? AND item = ?", []any{id, item}, &value); err != nil {
		return r, err
	}
	if fence != nil {
		r.fence = *fence
	}
	if seq != nil {
		r.seq = *seq
	}
	if value != nil {
		r.value = *value
	}
	return r, nil
}

// ghost leaves a grant of a session that is not there, as a process does that died
// long ago, and returns that session's id.
func (b *bed) ghost(ctx context.Context, cfg cassandra.Config, resource string) (lease.ID, error) {
	s, err := cassandra.NewStore(b.direct, cfg)
	if err != nil {
		return lease.ID{}, err
	}
	id := lease.NewID()
	bucket := s.Bucket(resource)
	for range 20 {
		state, err := s.Grants(ctx, bucket, []string{resource})
		if err != nil {
			continue
		}
		row, _ := state.Row(resource)
		if row.Found && row.Session == id {
			return id, nil
		}
		s.Claim(ctx, lease.Claim{
			Bucket: bucket, Fence: state.Fence, Next: state.Fence + 1, Session: id, Attempt: lease.NewID(), Owner: "ghost#1",
			Rows: []lease.ClaimRow{{Resource: resource, Found: row.Found, Over: row.Attempt}},
		})
	}
	return lease.ID{}, errors.New("the ghost's grant cannot be written")
}
