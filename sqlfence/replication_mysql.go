package sqlfence

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"
)

// semiSync is the state of semi-synchronous replication. It is zero if that is disabled.
type semiSync struct {
	enabled        bool
	active         bool   // false after a fallback to asynchronous replication
	unacknowledged string // the server's count of commits that no replica acknowledged
	stalled        bool   // commits are waiting, and no replica is connected
}

// semiSyncRecheck is how long a Fence remembers that semi-synchronous replication is disabled.
const semiSyncRecheck = time.Second

// semiSyncCheck compares the state before and after the commit. On MariaDB, KILL QUERY ends the wait without an error, a
// warning or a fallback, and only the count shows it.
func (tx *transaction) semiSyncCheck() (confirm func() error, err error) {
	before, err := tx.w.f.readSemiSync(tx.ctx, tx.handle)
	if err != nil {
		return nil, err
	}
	if before.enabled && !before.active {
		return nil, fmt.Errorf("%w: the server has fallen back to asynchronous replication; restore a replica, or set Config.AllowUnreplicated", errUnreplicated)
	}
	if before.stalled && tx.internal { // the commit would only keep one more session waiting, even after its client has left
		return nil, fmt.Errorf("%w: no semi-synchronous replica is connected", errUnreplicated)
	}
	return func() error {
		after, err := tx.w.f.readSemiSync(tx.ctx, tx.conn)
		after.stalled = before.stalled // says nothing about this commit
		if err == nil && after != before {
			return errUnreplicated
		}
		return err
	}, nil
}

type querier interface {
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
}

func (f *Fence) readSemiSync(ctx context.Context, q querier) (semiSync, error) {
	now := time.Now()
	if seen := f.semiSyncDisabled.Load(); seen != nil && now.Sub(*seen) < semiSyncRecheck {
		return semiSync{}, nil
	}
	status, err := showSemiSync(ctx, q, "STATUS")
	if err != nil || status["status"] == "ON" {
		stalled := status["clients"] == "0" && status["wait_sessions"] != "0"
		return semiSync{enabled: true, active: true, unacknowledged: status["no_tx"], stalled: stalled}, err
	}
	if len(status) > 0 { // MySQL has no such variables without the plugin
		settings, err := showSemiSync(ctx, q, "VARIABLES")
		if err != nil || settings["enabled"] == "ON" {
			return semiSync{enabled: true}, err
		}
	}
	f.semiSyncDisabled.Store(&now)
	return semiSync{}, nil
}

// showSemiSync returns the primary's variables without their prefix, which depends on the server's version.
func showSemiSync(ctx context.Context, q querier, kind string) (map[string]string, error) {
	rows, err := q.QueryContext(ctx, "SHOW GLOBAL "+kind+" LIKE 'rpl_semi_sync_%'")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	values := map[string]string{}
	for rows.Next() {
		var name, value string
		if err := rows.Scan(&name, &value); err != nil {
			return nil, err
		}
		for _, prefix := range []string{"rpl_semi_sync_master_", "rpl_semi_sync_source_"} {
			if short, ok := strings.CutPrefix(strings.ToLower(name), prefix); ok {
				values[short] = value
			}
		}
	}
	return values, rows.Err()
}
