package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// These tests imitate ScyllaDB's fork of gocql.

type forkResponse struct{ response serverError }

func (e forkResponse) Error() string      { return e.response.message }
func (e forkResponse) GetCode() int       { return e.response.code }
func (e forkResponse) GetMessage() string { return e.response.message }

type forkWrapper struct {
	err      error
	executed bool
}

func (e forkWrapper) Error() string {
	return fmt.Sprintf("%v (potentially executed: %v)", e.err, e.executed)
}
func (e forkWrapper) Unwrap() error             { return e.err }
func (e forkWrapper) PotentiallyExecuted() bool { return e.executed }

func failWith(t *testing.T, failure error) error {
	_, err := send(t.Context(), Route{}, func(context.Context) (int, error) { return 0, failure })
	return err
}

func TestForkResponsesMeanTheSame(t *testing.T) {
	meaning := func(err error) string {
		return fmt.Sprint(OutcomeOf(err), CauseOf(err), healthAfter(err), IsMalformed(err), isUnavailable(err), RefusesTableOptions(err),
			blame.Classify(err, nil), Explain(err))
	}
	for _, response := range []serverError{
		{gocql.ErrCodeSyntax, "line 1"},
		{gocql.ErrCodeInvalid, "unconfigured table t"},
		{gocql.ErrCodeInvalid, "Undefined column name c"},
		{gocql.ErrCodeInvalid, "Key may not be empty"},
		{gocql.ErrCodeInvalid, "Guardrail table_properties violated"},
		{gocql.ErrCodeUnauthorized, "User u has no MODIFY permission"},
		{gocql.ErrCodeUnauthorized, "Unable to perform authorization of permissions"},
		{gocql.ErrCodeWriteTimeout, "CAS operation timed out"},
		{gocql.ErrCodeOverloaded, "busy"},
	} {
		got := meaning(failWith(t, forkWrapper{err: forkResponse{response}}))
		if want := meaning(response); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestSkippedHostsOfTheForkMeanNoConnection(t *testing.T) {
	for _, text := range forkNoConnection {
		if err := failWith(t, forkWrapper{err: errors.New(text)}); err != gocql.ErrNoConnections {
			t.Errorf("got %v, want ErrNoConnections", err)
		}
		if err := failWith(t, forkWrapper{err: errors.New(text), executed: true}); OutcomeOf(err) != ownership.Unknown {
			t.Errorf("%v after an attempt: the outcome is %v", err, OutcomeOf(err))
		}
	}
}

// forkSession returns an iterator without columns.
type forkSession struct{ scanError error }

func (s forkSession) MapExecuteBatchCAS(*gocql.Batch, map[string]any) (bool, *gocql.Iter, error) {
	return false, new(gocql.Iter), s.scanError
}

func TestUnreadBatchResponseIsUnknown(t *testing.T) {
	for want, session := range map[error]forkSession{errUndecodable: {errors.New("cannot create Go type")}, errNoApplied: {}} {
		_, err := executeBatch(session, nil, func(*int) map[string]any { return nil })
		if !errors.Is(err, want) || OutcomeOf(err) != ownership.Unknown {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// forkRing shuffles its replicas unless the query is conditional.
type forkRing struct {
	gocql.HostSelectionPolicy
	shuffled bool
}

func (r *forkRing) Pick(q gocql.ExecutableQuery) gocql.NextHost {
	query, ok := any(q).(interface{ IsLWT() bool })
	r.shuffled = !ok || !query.IsLWT()
	return noFallback{}.Pick(q)
}

func TestReplicasAreNotShuffled(t *testing.T) {
	p, _ := testPolicy(3)
	replicas := &forkRing{shuffled: true}
	p.SetPartitioner("Murmur3Partitioner")
	p.rings["app"] = &ring{policy: replicas, current: true}
	pick(p, Route{Keyspace: "app", Key: []byte("k")}, 1)
	if replicas.shuffled {
		t.Error("the fork would shuffle the replicas")
	}
}

func TestSlowQueryIsNoSilence(t *testing.T) {
	for _, c := range []struct{ heartbeat, timeout, want time.Duration }{{5, 11, 7}, {5, 2, 7}, {30, 2, 7}, {30, 11, 13}, {30, 60, 32}, {30, 0, 32}} {
		if got := maxSilence(c.heartbeat*time.Second, c.timeout*time.Second); got != c.want*time.Second {
			t.Errorf("heartbeat %d s, timeout %d s: got %v, want %d s", c.heartbeat, c.timeout, got, c.want)
		}
	}
}

func TestFailedSessionIsClosed(t *testing.T) {
	cluster := cqlfake.Start(t, cqlfake.Options{}).ClusterConfig()
	NewPolicy("", nil).Install(cluster, cqldriver.Detect(), func(error) {})
	var abandoned *gocql.Session
	_, err := createSession(cluster, func() (_ *gocql.Session, err error) {
		abandoned, err = cluster.CreateSession()
		testutil.Must(t, err)
		return nil, gocql.ErrNoConnectionsStarted
	})
	if err == nil || !abandoned.Closed() {
		t.Errorf("the session is still open after %v", err)
	}
}

func TestForkValidationErrorsHaveARemedy(t *testing.T) {
	for text, remedy := range map[string]string{
		"no hosts provided": "pass some to gocql.NewCluster",
		"failed to initialize ssl configuration: unable to open CA certs": "check CaPath",
	} {
		if err := explainConnect(errors.New("cluster config validation failed: " + text)); !strings.Contains(err.Error(), remedy) {
			t.Errorf("got %v, want %q", err, remedy)
		}
	}
}
