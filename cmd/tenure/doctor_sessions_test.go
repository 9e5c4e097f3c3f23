package main

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func TestDoctorReportsGroupsThatWereNotDeleted(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, fake := onVirtualKafka(t)
		c.want(0, "ready", "schema", "apply", "--group=app")
		cfg := kafka.Config{Group: "app", Hooks: ownership.Hooks{}}
		testutil.Must(t, member(t, fake, cfg).Close(t.Context()))
		c.want(0, "passed", "doctor", "--group=app")

		fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteGroups}, Err: kerr.GroupAuthorizationFailed, Count: -1})
		testutil.Must(t, member(t, fake, cfg).Close(t.Context()))
		const remedy = "ACL Delete on groups with the prefix app-session-"
		c.want(0, remedy, "doctor", "--group=app")
		c.want(console.ExitUnchecked, remedy, "doctor")
	})
}
