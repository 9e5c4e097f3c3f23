package cassandra

import (
	"context"
	"errors"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Who disagrees with the tables is refused, and both sides are named.
func TestAgreement(t *testing.T) {
	cfg := Config{Keyspace: "ks", Serial: gocql.LocalSerial, DataCenter: "dc1", Buckets: 8}
	if err := cfg.sharedSettings().compare(cfg); err != nil {
		t.Fatal(err)
	}
	other := Config{Keyspace: "ks", Serial: gocql.Serial, Buckets: 0}
	wantFaults(t, cfg.sharedSettings().compare(other), "Buckets is 0 (one for each resource): it must be 8",
		"Serial is SERIAL: it must be LOCAL_SERIAL", `DataCenter is "": it must be "dc1"`, "keyspace ks")
	newer := cfg.sharedSettings()
	newer.format = formatVersion + 1
	wantFaults(t, newer.compare(other), "format of the tables is 2: it must be 1", "update this process")
	older := cfg.sharedSettings()
	older.format = formatVersion - 1
	wantFaults(t, older.compare(cfg), "format of the tables is 0", "check the keyspace")
}

func readStoredConfig(ctx context.Context, session *gocql.Session, cfg Config) error {
	_, err := storedConfig(ctx, session, cfg)
	return err
}

func TestOtherFormatIsRefused(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		s := fakeSession(t, 3, cfg)
		if err := errors.Join(CreateSchema(t.Context(), s, cfg), readStoredConfig(t.Context(), s, cfg)); err != nil {
			t.Fatal(err)
		}
		for _, format := range []string{"0", "2"} {
			execute(t, s, "UPDATE app.tenure_meta SET format = "+format+" WHERE id = 'tenure' IF EXISTS")
			wantFaults(t, readStoredConfig(t.Context(), s, cfg), "format of the tables is "+format)
		}
	})
}
