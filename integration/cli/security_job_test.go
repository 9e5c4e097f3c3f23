//go:build linux

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// The permissions are those in the row "Steer scheduled jobs" of docs/operations/security.md.
func TestPermissionsOfAJobOperator(t *testing.T) {
	root := securedFixture(t)
	root.createRestrictedUser(t)
	for _, c := range []struct {
		backend     string
		operator    *fixture
		permissions []permission
	}{
		{"cassandra", root.as(t, user, "admin"), []permission{
			{"SELECT", "tenure_meta"}, {"SELECT", "tenure_session"}, {"SELECT", "tenure_ownership"}, {"SELECT", "tenure_jobs"},
			{"MODIFY", "tenure_jobs"}, {"SELECT", "tenure_hints"}, {"MODIFY", "tenure_hints"},
		}},
		{"kafka", root.as(t, "cassandra", user), []permission{{"Describe", "group app"}, {"Read", "topic app-claims"}, {"Write", "topic app-claims"}}},
	} {
		t.Run(c.backend, func(t *testing.T) {
			for _, p := range c.permissions {
				root.permit(t, c.backend, p, true)
				defer root.permit(t, c.backend, p, false)
			}
			own, err := root.open(t.Context(), c.backend, "service", nil)
			testutil.Must(t, err)
			t.Cleanup(func() { _ = own.Close(context.Background()) })
			background(t, func(ctx context.Context) error {
				return schedule.Run(ctx, own, schedule.Job{Name: "report", Schedule: schedule.Every(365 * 24 * time.Hour),
					Run: func(context.Context, *ownership.Tenure, time.Time) error { return nil }})
			})
			tenure := c.operator.commands[c.backend]
			testutil.Await(t, patience, func() error { return tenure.start(t, "status", "jobs", "report").result() })
			for _, action := range []string{"pause", "run", "resume", "forget"} {
				testutil.Must(t, tenure.start(t, "job", action, "report").result())
			}
		})
	}
}

func TestStatusIsUnknownWithoutTheGrantOnHints(t *testing.T) {
	root := securedFixture(t)
	root.createRestrictedUser(t)
	grant := func(table string) {
		root.permit(t, "cassandra", permission{"SELECT", table}, true)
		t.Cleanup(func() { root.permit(t, "cassandra", permission{"SELECT", table}, false) })
	}
	for _, table := range []string{"tenure_meta", "tenure_session", "tenure_ownership", "tenure_jobs", "tenure_shards", "tenure_journal"} {
		grant(table)
	}
	tenure := root.as(t, user, "admin").commands["cassandra"]
	const unknown = "reading the reports of failing leaders"
	awaitOutput := func(want bool) {
		testutil.Until(t, patience, "the status follows the grant", func() bool {
			status := tenure.start(t, "status")
			err := status.Wait()
			return strings.Contains(status.output(), unknown) == want && (err != nil || !want)
		})
	}
	awaitOutput(true)
	grant("tenure_hints")
	awaitOutput(false)
}
