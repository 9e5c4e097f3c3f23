package cqlclient

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
	"github.com/tenure-go/tenure/ownership"
)

type warningCount int

func (n *warningCount) OnTrouble(ownership.TroubleEvent) { *n++ }

func refusal(address, cause string) error {
	failures := connectFailures{connected: true, latest: map[string]connectFailure{}}
	return failures.record(address, errors.New(cause))
}

func warn(session ownership.Hooks, err error) {
	hookutil.Report(session, ownership.TroubleEvent{Kind: ownership.TroubleConfig, Err: err})
}

func TestOnlyTheOtherSessionsRepetitionOfAWarningIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got warningCount
		warnings := NewSharedWarnings(ownership.Hooks{&got})
		data, leases := warnings.HooksOfSession(), warnings.HooksOfSession()
		for i, step := range []struct {
			from  ownership.Hooks
			after time.Duration
			total warningCount
		}{{data, 0, 1}, {leases, time.Minute, 1}, {leases, 0, 2}, {leases, 0, 3}, {data, time.Hour, 4}} {
			time.Sleep(step.after)
			warn(step.from, refusal("a", "bad credentials"))
			if got != step.total {
				t.Errorf("after step %d, there are %d warnings; want %d", i, got, step.total)
			}
		}
	})
}

func TestWarningsOfBothSessionsAreMatchedByTheirProblem(t *testing.T) {
	const authOutage = "Unable to perform authentication: Cannot achieve consistency level LOCAL_QUORUM"
	roots := tlsfiles.BrokenFile{Content: "CA certificates", Err: io.EOF}
	certificate := tlsfiles.BrokenFile{Content: "client certificate", Err: io.EOF}
	for name, c := range map[string]struct {
		data, leases error
		want         warningCount
	}{
		"one refusal with two texts": {refusal("a", "tls: port 1"), refusal("a", "tls: port 2"), 1},
		"one slow node":              {slowNodeWarning{"a"}, slowNodeWarning{"a"}, 1},
		"one file":                   {roots, roots, 1},
		"two nodes":                  {refusal("a", "tls: alert"), refusal("b", "tls: alert"), 2},
		"two files":                  {roots, certificate, 2},
		"a slow node that refuses":   {slowNodeWarning{"a"}, refusal("a", "tls: alert"), 2},
		"a refusal after an outage":  {refusal("a", authOutage), refusal("a", "bad credentials"), 2},
		"two refusals of one node":   {refusal("a", "x509: certificate has expired"), refusal("a", "bad credentials"), 2},
		"another kind of warning":    {io.EOF, io.EOF, 2},
	} {
		var got warningCount
		warnings := NewSharedWarnings(ownership.Hooks{&got})
		warn(warnings.HooksOfSession(), c.data)
		warn(warnings.HooksOfSession(), c.leases)
		if got != c.want {
			t.Errorf("%s: there are %d warnings; want %d", name, got, c.want)
		}
	}
}
