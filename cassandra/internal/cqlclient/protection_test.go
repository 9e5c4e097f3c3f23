package cqlclient

import (
	"errors"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestNoWriteIsSentThroughAPlainSession(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		session, err := cqlfake.Start(t, cqlfake.Options{}).ClusterConfig().CreateSession()
		testutil.Must(t, err)
		defer session.Close()
		c := New(session, gocql.Serial)
		insert := Statement{CQL: "INSERT INTO app.t (k) VALUES (1)"}
		_, casErr := CAS(t.Context(), c, Route{}, func(*int) map[string]any { return nil }, insert)
		for _, err := range []error{casErr, c.Write(t.Context(), Route{}, insert), c.ChangeSchema(t.Context(), "DROP KEYSPACE IF EXISTS app")} {
			if !errors.Is(err, ownership.ErrInvalid) || OutcomeOf(err) != ownership.NotApplied {
				t.Errorf("got %v, with the outcome %v", err, OutcomeOf(err))
			}
		}
	})
}

func TestInstallationLivesAsLongAsItsSession(t *testing.T) {
	var key weak.Pointer[gocql.Session]
	testutil.Bubble(t, func(t *testing.T) {
		cluster := cqlfake.Start(t, cqlfake.Options{}).ClusterConfig()
		NewPolicy("", nil).Install(cluster, cqldriver.Detect(), func(error) {})
		session, err := Open(t.Context(), cluster)
		testutil.Must(t, err)
		defer session.Close()
		key = weak.Make(session)
		runtime.GC()
		if c := New(session, gocql.Serial); c.Policy() == nil || c.CheckProtected() != nil {
			t.Errorf("after a collection the policy is %p: %v", c.Policy(), c.CheckProtected())
		}
	})
	testutil.Await(t, time.Minute, func() error {
		runtime.GC()
		if _, found := installations.Load(key); found {
			return errors.New("the closed session is still registered")
		}
		return nil
	})
}
