package cassandra

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// authOutage is the answer of a node that is cut off from the replicas of system_auth.
var authOutage = &cqlfake.Error{
	Code:    cqlfake.CodeUnauthorized,
	Message: "Unable to perform authorization of super-user permission: Cannot achieve consistency level LOCAL_QUORUM",
}

// cutOff makes a node fail every request that needs a permission.
func cutOff(c *cqlfake.Cluster, node *cqlfake.Node) *cqlfake.Injection {
	return c.Inject(cqlfake.Fault{Node: node, Times: -1, Err: authOutage, If: func(r cqlfake.Request) bool {
		return slices.ContainsFunc(r.Statements, func(s cqlfake.Statement) bool { return !strings.Contains(s.Text, " system") })
	}})
}

// warningTexts is a hook that keeps the text of each trouble.
type warningTexts struct {
	mu    sync.Mutex
	texts []string
}

func (w *warningTexts) OnTrouble(e ownership.TroubleEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.texts = append(w.texts, e.Err.Error())
}

func (w *warningTexts) containing(part string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.texts), func(text string) bool { return !strings.Contains(text, part) })
}

func TestNodeThatCannotReadSystemAuthIsAvoided(t *testing.T) {
	testutil.SkipIfShort(t)
	for node := range 3 {
		withJournal(t, func(s journalFixture) {
			var warnings warningTexts
			cfg := testConfig()
			cfg.Hooks = ownership.Hooks{&warnings}
			testutil.Must(s, CreateSchema(s.Context(), s.session, cfg))
			failures := cutOff(s.c, s.c.Node(node))
			// Each call has a new session, which has not learnt to avoid the node.
			calls := map[string]func(context.Context, *Client) error{
				"Holder": func(ctx context.Context, db *Client) error {
					_, err := db.Holder(ctx, "r")
					return err
				},
				"TryAcquire": func(ctx context.Context, db *Client) error {
					held, err := db.TryAcquire(ctx, "r")
					if err != nil {
						return err
					}
					time.Sleep(5 * time.Minute) // The renewals try the node again.
					return errors.Join(held.Context().Err(), held.Release(ctx))
				},
				"Fence": func(ctx context.Context, db *Client) error {
					f, err := db.Fence(ctx, "shelf")
					if err != nil {
						return err
					}
					w, err := f.TakeOverAs(ctx, fence.Stamp{Resource: "r", Owner: "o", Token: 2}, "a")
					if err != nil {
						return err
					}
					_, err = w.Write(ctx, put(1, "v"))
					return err
				},
				"Journal": func(ctx context.Context, db *Client) error {
					j, err := db.Journal(ctx, "a")
					if err != nil {
						return err
					}
					w, err := j.TakeOverAs(ctx, fence.Stamp{Resource: "r", Owner: "o", Token: 2}, "r")
					for i := 0; i < 100 && err == nil; i++ {
						time.Sleep(3 * time.Second)
						_, err = w.Write(ctx, CQL("UPDATE a SET v = 1 WHERE k = ?", string(rune('a'+i))))
						err = errors.Join(err, w.Query(ctx, "SELECT v FROM app.a WHERE k = 'a'").Exec())
					}
					return err
				},
			}
			for name, call := range calls {
				ctx := s.timeout(time.Hour)
				db, err := Open(ctx, s.c.ClusterConfig(), cfg)
				testutil.Must(s, err)
				if err := errors.Join(call(ctx, db), db.Close(ctx)); err != nil {
					s.Errorf("node %d: %s: %v", node, name, err)
				}
			}
			if advice := warnings.containing("grant "); len(advice) > 0 || failures.Hits() == 0 {
				s.Errorf("node %d failed %d requests, and the warnings advise: %q", node, failures.Hits(), advice)
			}
		})
	}
}

func TestUnreadableSystemAuthDoesNotBlockAJournal(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		outage := s.failApply(cqlfake.Fault{Times: -1, Err: authOutage})
		got := s.setBoth(w, 1)
		if _, blocked := errors.AsType[*BlockedError](got.err); blocked || errors.Is(got.err, fs.ErrPermission) {
			s.Errorf("the outage is reported as %v", got.err)
		}
		outage.Remove()
		time.Sleep(time.Minute)
		s.wantValues(1, 1)
	})
}

type connectCounter struct{ atomic.Int64 }

func (c *connectCounter) ObserveConnect(gocql.ObservedConnect) { c.Add(1) }

func TestRotatedPasswordIsNamed(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{Nodes: 3, Users: map[string]string{"app": "old"}})
		var password atomic.Pointer[string]
		password.Store(new("old"))
		var observer connectCounter
		cluster := c.ClusterConfig()
		cluster.Logger = log.New(io.Discard, "", 0)
		cluster.ConnectObserver = &observer
		cluster.Authenticator = nil
		cluster.AuthProvider = func(*gocql.HostInfo) (gocql.Authenticator, error) {
			if p := password.Load(); p != nil {
				return gocql.PasswordAuthenticator{Username: "app", Password: *p}, nil
			}
			return nil, errors.New("the vault is sealed")
		}
		var warnings warningTexts
		cfg := testConfig()
		cfg.Hooks = ownership.Hooks{&warnings}
		db, err := Open(t.Context(), cluster, cfg)
		testutil.Must(t, err)
		defer db.Close(t.Context())
		wantError := func(want string) {
			t.Helper()
			time.Sleep(time.Minute)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := db.Holder(ctx, "r")
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("Holder: %v, want %q", err, want)
			}
		}

		execute(t, db.Session(), "ALTER ROLE app WITH PASSWORD = 'new'")
		for i, node := range c.Nodes() {
			wantError("")
			node.Disconnect()
			time.Sleep(time.Minute)
			if got := warnings.containing(node.Address() + ": the login failed"); len(got) != 1 {
				t.Errorf("the warnings about node %d are %q", i, got)
			}
		}
		wantError("the login failed")
		password.Store(new("new"))
		wantError("")

		password.Store(nil)
		for _, node := range c.Nodes() {
			node.Disconnect()
		}
		wantError("the vault is sealed")
		for _, node := range c.Nodes() {
			node.Stop()
		}
		wantError("hosts available in the pool; check that Cassandra is up")
		if observer.Load() == 0 {
			t.Error("the user's ConnectObserver was not called")
		}
	})
}

// changingUser is an AuthProvider whose users have their name as the password.
type changingUser struct{ atomic.Pointer[string] }

func (u *changingUser) provide(*gocql.HostInfo) (gocql.Authenticator, error) {
	name := *u.Load()
	return gocql.PasswordAuthenticator{Username: name, Password: name}, nil
}

func TestSessionFollowsANewUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{Nodes: 3, Users: map[string]string{"v1": "v1", "v2": "v2"}})
		var user changingUser
		user.Store(new("v1"))
		var logins connectCounter
		cluster := c.ClusterConfig()
		cluster.Authenticator = nil
		cluster.AuthProvider = user.provide
		cluster.ConnectObserver = &logins
		db, err := Open(t.Context(), cluster, testConfig())
		testutil.Must(t, err)
		defer db.Close(t.Context())
		held, err := db.Acquire(t.Context(), "r")
		testutil.Must(t, err)
		defer held.Release(t.Context())
		time.Sleep(time.Second)

		before := logins.Load()
		c.Inject(cqlfake.Fault{Table: cqlname.OwnershipTable, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no SELECT permission"}})
		_, err = db.Holder(t.Context(), "r")
		time.Sleep(10 * time.Second)
		if !errors.Is(err, fs.ErrPermission) || logins.Load() != before {
			t.Errorf("a denial of the current user gives %v and %d logins", err, logins.Load()-before)
		}

		user.Store(new("v2"))
		admin := c.ClusterConfig()
		admin.Authenticator = gocql.PasswordAuthenticator{Username: "v2", Password: "v2"}
		s, err := admin.CreateSession()
		testutil.Must(t, err)
		defer s.Close()
		execute(t, s, "DROP ROLE v1")
		time.Sleep(time.Minute)
		if err := context.Cause(held.Context()); err != nil || logins.Load() == before {
			t.Errorf("after %d logins, the tenure has ended with: %v", logins.Load()-before, err)
		}
		execute(t, db.Session(), "SELECT id FROM app."+cqlname.MetaTable) // Only the lease session has seen the denial.
	})
}
