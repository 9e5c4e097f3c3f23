//go:build linux

package cli

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The command has no flag for AuditEvery, so this test takes a minute.
func TestRunStopsAfterATruncation(t *testing.T) {
	testutil.Soak(t)
	f := fullFixture(t)
	tenure := f.commands["cassandra"]
	const job = `echo "token $TENURE_TOKEN"; exec sleep 300`
	first := tenure.start(t, "run", "truncated", "--", "sh", "-c", job)
	first.await("token ")
	testutil.Must(t, f.db.Query("TRUNCATE "+f.name+".tenure_ownership").Exec())
	truncated := time.Now()
	tenure.start(t, "run", "truncated", "--", "sh", "-c", job).await("token ")
	first.want(124, "truncated or restored")
	overlap := time.Since(truncated)
	testutil.Figure(t, "the first command ended %v after the truncation", overlap)
	if overlap > lease.DefaultAuditEvery+5*time.Second {
		t.Error("that is more than AuditEvery")
	}
}
