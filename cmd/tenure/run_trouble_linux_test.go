package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// asOwner returns a superuser, and a user with the grants of an owner of scheduled jobs and none on tenure_hints.
func asOwner(t *testing.T) (root, owner cli, exec func(statement string)) {
	fake := cqlfake.Start(t, cqlfake.Options{Listen: "127.0.0.1:0", Users: map[string]string{"root": "root"}})
	as := func(user string) cli {
		return cli{T: t, flags: []string{"--cassandra", fake.Addresses()[0], "--keyspace=app", "--allow-single-replica",
			"--cassandra-user", user, "--cassandra-password-file", endpointtest.File(t, user)}}
	}
	as("root").want(0, "ready", "schema", "apply", "--replication=datacenter1=1")
	session := rootSession(t, fake)
	exec = func(statement string) { testutil.Must(t, session.Query(statement).Exec()) }
	exec("CREATE ROLE owner WITH LOGIN = true AND PASSWORD = 'owner'")
	exec("GRANT SELECT ON app.tenure_meta TO owner")
	for _, table := range []string{"session", "ownership", "jobs"} {
		exec("GRANT SELECT ON app.tenure_" + table + " TO owner")
		exec("GRANT MODIFY ON app.tenure_" + table + " TO owner")
	}
	return as("root"), as("owner"), exec
}

func TestRunWaitsWithoutTheQueuesGrants(t *testing.T) {
	t.Parallel()
	root, owner, _ := asOwner(t)
	for _, flags := range [][]string{nil, {"--once-per=8760h"}} {
		holder := root.hold()
		holder.await("started")
		waiter := owner.hold(flags...)
		waiter.await("the queue is unavailable")
		holder.release()
		waiter.release()
		waiter.await("started")
	}
}

func TestMissingGrantOfTheLockEndsTheWait(t *testing.T) {
	ttl := shortTTL(t)
	t.Parallel()
	for _, grant := range []string{"SELECT ON app.tenure_ownership", "MODIFY ON app.tenure_ownership"} {
		t.Run(grant, func(t *testing.T) {
			t.Parallel()
			root, owner, exec := asOwner(t)
			holder := root.hold()
			holder.await("started")
			waiter := owner.hold(ttl)
			waiter.await("the queue is unavailable")
			exec("REVOKE " + grant + " FROM owner")
			holder.release()
			waiter.input.Close()
			if status := waiter.status(); status != console.ExitRunFailed || !strings.HasSuffix(waiter.String(), "grant this user that permission, unless its role was dropped or may not log in\n") {
				t.Errorf("the run ended with status %d", status)
			}
		})
	}
}

func TestLostLockNamesTheFailedRenewal(t *testing.T) {
	testutil.SkipIfShort(t) // It needs a short lease.
	t.Parallel()
	_, owner, exec := asOwner(t)
	holder := owner.hold("--ttl=4s")
	holder.await("started")
	exec("REVOKE MODIFY ON app.tenure_session FROM owner")
	if status := holder.status(); status != console.ExitLost || !strings.Contains(holder.String(), "the last renewal failed: ") {
		t.Errorf("the run ended with status %d", status)
	}
}

// unauthorized is the answer of a node that cannot read system_auth.
type unauthorized struct{ error }

func (unauthorized) Code() int       { return gocql.ErrCodeUnauthorized }
func (unauthorized) Message() string { return "Unable to perform authorization of permissions" }

func TestOnlyAMissingPermissionIsADenial(t *testing.T) {
	answer := unauthorized{errors.New("unauthorized")}
	for err, want := range map[error]bool{
		answer: false,
		fmt.Errorf("%w: %w", fs.ErrPermission, answer): true,
		&net.OpError{Op: "dial", Err: syscall.EPERM}:   false,
		kerr.GroupAuthorizationFailed:                  true,
		kerr.SaslAuthenticationFailed:                  false,
	} {
		if backend.IsDenied(err) != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}
