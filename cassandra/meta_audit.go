package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// VerifySettings is called by package lease every AuditEvery.
func (s listedStore) VerifySettings(ctx context.Context) error { return s.admin.verifySettings(ctx) }

// VerifySettings is called for each member of a set every AuditEvery.
func (s shardStore) VerifySettings(ctx context.Context) error { return s.admin.verifySettings(ctx) }

// verifySettings fails with ErrRefused if the meta row has been replaced by one with other settings. A missing row is harmless,
// because no process starts without it.
func (a *admin) verifySettings(ctx context.Context) error {
	stored, err := a.readMeta(ctx, metaID)
	if errors.Is(err, errMetaEmpty) || cqlclient.CauseOf(err) == cqlclient.CauseMissingTable {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the settings of keyspace %s: %w", a.cfg.Keyspace, err)
	}
	if err := stored.compare(a.cfg); err != nil {
		return fmt.Errorf("%w: %s has changed since this process started: %w", ownership.ErrRefused, cqlname.MetaTable, err)
	}
	return nil
}
