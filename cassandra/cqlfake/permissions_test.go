package cqlfake_test

import (
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// as opens a session of a user.
func as(t testing.TB, c *cqlfake.Cluster, user, password string) *gocql.Session {
	t.Helper()
	cfg := c.ClusterConfig()
	cfg.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	return open(t, cfg)
}

// wantCode wants an error of a code, with a part of its message; code 0: none.
func wantCode(t testing.TB, what string, err error, code cqlfake.Code, part string) {
	t.Helper()
	e, responded := cqlerror.AsServer(err)
	switch {
	case code == 0 && err == nil:
	case code == 0 || !responded || cqlfake.Code(e.Code()) != code || !strings.Contains(e.Message(), part):
		t.Errorf("%s: %v, want %#x %q", what, err, int(code), part)
	}
}

func TestPermissions(t *testing.T) {
	c := cqlfake.Start(t, cqlfake.Options{
		Users: map[string]string{"admin": "a", "reader": "r", "writer": "w", "nobody": "n"},
		Permissions: map[string][]string{
			"reader": {"SELECT ON KEYSPACE k"},
			"writer": {"MODIFY ON TABLE k.t", "ALTER, DROP ON ALL TABLES IN KEYSPACE k", "SELECT ON ALL KEYSPACES"},
			"nobody": nil,
		},
	})
	admin := schema(t, c)
	exec(t, admin, "CREATE TABLE k.u (p int PRIMARY KEY, v int)")
	exec(t, admin, "INSERT INTO k.t (p, c, v) VALUES (1, 1, 'x') IF NOT EXISTS")
	sessions := map[string]*gocql.Session{
		"reader": as(t, c, "reader", "r"), "writer": as(t, c, "writer", "w"), "nobody": as(t, c, "nobody", "n"),
	}
	const none = " permission on <table k.t> or any of its parents"
	for _, try := range []struct{ user, text, refused string }{
		{"reader", "SELECT * FROM k.t", ""},
		{"reader", "SELECT * FROM system.local", ""},
		{"reader", "SELECT * FROM system_schema.tables", ""},
		{"reader", "SELECT * FROM system_views.settings", "User reader has no SELECT permission on <table system_views.settings> or any of its parents"},
		{"writer", "SELECT * FROM system_views.settings", "User writer has no SELECT permission on <table system_views.settings> or any of its parents"},
		{"reader", "INSERT INTO k.t (p, c) VALUES (2, 2)", "User reader has no MODIFY" + none},
		{"reader", "UPDATE k.t SET v = 'y' WHERE p = 1 AND c = 1 IF v = 'x'", "User reader has no MODIFY" + none},
		{"reader", "TRUNCATE k.t", "User reader has no MODIFY" + none},
		{"reader", "BEGIN BATCH DELETE FROM k.t WHERE p = 1; APPLY BATCH", "User reader has no MODIFY" + none},
		{"reader", "ALTER TABLE k.t ADD w int", "User reader has no ALTER" + none},
		{"reader", "DROP TABLE k.t", "User reader has no DROP" + none},
		{"reader", "DROP KEYSPACE k", "User reader has no DROP permission on <keyspace k> or any of its parents"},
		{"reader", "ALTER KEYSPACE k WITH durable_writes = false", "User reader has no ALTER permission on <keyspace k> or any of its parents"},
		{"reader", "CREATE TABLE k.w (p int PRIMARY KEY)", "User reader has no CREATE permission on <all tables in k> or any of its parents"},
		{"reader", "CREATE KEYSPACE l WITH replication = {'class': 'SimpleStrategy'}", "User reader has no CREATE permission on <all keyspaces> or any of its parents"},
		{"reader", "CREATE ROLE x", "User reader does not have sufficient privileges to perform the requested operation"},
		{"reader", "ALTER ROLE reader WITH SUPERUSER = true", "You aren't allowed to alter your own superuser status"},
		{"reader", "ALTER ROLE reader WITH LOGIN = true", "You aren't allowed to alter LOGIN"},
		{"reader", "ALTER ROLE reader WITH PASSWORD = 'r'", ""},
		{"reader", "GRANT MODIFY ON k.t TO reader", "User reader has no AUTHORIZE" + none},
		{"writer", "INSERT INTO k.t (p, c) VALUES (2, 2)", ""},
		{"writer", "INSERT INTO k.u (p) VALUES (2)", "User writer has no MODIFY permission on <table k.u> or any of its parents"},
		{"writer", "ALTER TABLE k.u ADD w int", ""},
		{"nobody", "SELECT * FROM k.t", "User nobody has no SELECT" + none},
	} {
		var code cqlfake.Code
		if try.refused != "" {
			code = cqlfake.CodeUnauthorized
		}
		err := sessions[try.user].Query(try.text).Exec()
		wantCode(t, try.user+": "+try.text, err, code, try.refused)
	}

	// Conditions tell what is there: they need SELECT, too.
	exec(t, admin, "GRANT MODIFY ON k.t TO nobody")
	conditional := func() error {
		_, err := sessions["nobody"].Query("UPDATE k.t SET v = 'y' WHERE p = ? AND c = 1 IF v = 'z'", 1).MapScanCAS(map[string]any{})
		return err
	}
	wantCode(t, "conditional", conditional(), cqlfake.CodeUnauthorized, "User nobody has no SELECT"+none)
	exec(t, admin, "GRANT SELECT ON TABLE k.t TO nobody")
	wantCode(t, "conditional", conditional(), 0, "")
	exec(t, admin, "REVOKE ALL PERMISSIONS ON TABLE k.t FROM nobody")
	wantCode(t, "after REVOKE", conditional(), cqlfake.CodeUnauthorized, "User nobody has no MODIFY"+none)
}

func TestRoles(t *testing.T) {
	c := cqlfake.Start(t, cqlfake.Options{Users: map[string]string{"admin": "a"}})
	admin := schema(t, c)
	for _, text := range []string{
		"CREATE ROLE IF NOT EXISTS ada WITH PASSWORD = 'x' AND LOGIN = true",
		"CREATE ROLE IF NOT EXISTS ada", // changes nothing
		"CREATE ROLE group",
		"GRANT CREATE ON ALL KEYSPACES TO ada",
		"DROP ROLE IF EXISTS bob",
	} {
		exec(t, admin, text)
	}
	for text, part := range map[string]string{
		"CREATE ROLE ada":                          "ada already exists",
		"DROP ROLE bob":                            "bob doesn't exist",
		"ALTER ROLE bob WITH LOGIN = true":         "Role bob doesn't exist",
		"DROP ROLE admin":                          "Cannot DROP primary role for current login",
		"GRANT SELECT ON k.t TO bob":               "Role bob doesn't exist",
		"GRANT SELECT ON k.absent TO ada":          "Resource <table k.absent> doesn't exist",
		"GRANT SELECT ON KEYSPACE absent TO ada":   "Resource <keyspace absent> doesn't exist",
		"GRANT group TO ada":                       "does not support roles that are granted to roles",
		"GRANT SELECT ON ALL ROLES TO ada":         "does not support permissions on ALL ROLES",
		"CREATE USER eve WITH PASSWORD 'x'":        "does not support CREATE USER",
		"LIST ROLES":                               "does not support LIST",
		"CREATE ROLE eve WITH OPTIONS = {'a': 1 }": "does not support OPTIONS of a role",
	} {
		wantCode(t, text, admin.Query(text).Exec(), cqlfake.CodeInvalid, part)
	}
	for _, text := range []string{"GRANT FLY ON k.t TO ada", "GRANT SELECT TO", "CREATE ROLE x WITH PASSWORD = 7", "CREATE ROLE x WITH LOGIN = maybe", "REVOKE SELECT ON k.t TO ada"} {
		if err := admin.Query(text).Exec(); err == nil {
			t.Errorf("%s was understood", text)
		}
	}

	// Who creates something owns it, until it is dropped.
	ada := as(t, c, "ada", "x")
	exec(t, ada, "CREATE KEYSPACE own WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
	exec(t, ada, "CREATE TABLE own.t (p int PRIMARY KEY)")
	exec(t, ada, "INSERT INTO own.t (p) VALUES (1)")
	exec(t, admin, "DROP KEYSPACE own")
	exec(t, admin, "CREATE KEYSPACE own WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
	exec(t, admin, "CREATE TABLE own.t (p int PRIMARY KEY)")
	wantCode(t, "another's table", ada.Query("INSERT INTO own.t (p) VALUES (1)").Exec(), cqlfake.CodeUnauthorized, "<table own.t>")

	exec(t, admin, "ALTER ROLE ada WITH SUPERUSER = true")
	exec(t, ada, "INSERT INTO own.t (p) VALUES (1)")
	exec(t, admin, "ALTER ROLE ada WITH LOGIN = false")
	for user, part := range map[string]string{"ada": "ada is not permitted to log in", "bob": "Provided username bob and/or password are incorrect"} {
		cfg := quiet(c.ClusterConfig())
		cfg.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: "x"}
		if s, err := cfg.CreateSession(); err == nil {
			s.Close()
			t.Errorf("%s was let in", user)
		} else if !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", user, err, part)
		}
	}
	exec(t, admin, "DROP ROLE ada")
	wantCode(t, "a role that is gone", ada.Query("SELECT * FROM k.t").Exec(), cqlfake.CodeUnauthorized, "User ada has no SELECT")
}

// Without users there is nobody to grant anything to.
func TestRolesWithoutUsers(t *testing.T) {
	s := schema(t, cqlfake.Start(t, cqlfake.Options{}))
	for _, text := range []string{"CREATE ROLE ada", "GRANT SELECT ON k.t TO ada"} {
		wantCode(t, text, s.Query(text).Exec(), cqlfake.CodeUnauthorized, "You have to be logged in")
	}
}

// What an adapter says to a user that may not write: a definite no.
func TestAdapterWithoutPermission(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cfg := adapterConfig(adapterConfigs["per resource"])
		c, _ := adapter(t, cqlfake.Options{
			Users:       map[string]string{"admin": "a", "reader": "r"},
			Permissions: map[string][]string{"reader": {"SELECT ON KEYSPACE tenure"}},
		}, cfg)
		cluster := c.ClusterConfig()
		cluster.Authenticator = gocql.PasswordAuthenticator{Username: "reader", Password: "r"}
		if err := cassandra.Configure(cluster, cfg); err != nil {
			t.Fatal(err)
		}
		reader := open(t, cluster)
		store := newStore(t, reader, cfg)
		id := lease.NewID()
		if _, err := store.Session(t.Context(), id); err != nil {
			t.Errorf("a read: %v", err)
		}
		if r := store.Kill(t.Context(), id, nil, 0); r.Outcome != ownership.NotApplied || r.Err == nil ||
			!strings.Contains(r.Err.Error(), "User reader has no MODIFY permission on <table tenure.tenure_session> or any of its parents") {
			t.Errorf("a write: %v, %v", r.Outcome, r.Err)
		}
		if r, err := cassandra.Check(t.Context(), reader, cfg); err != nil || len(r.Unchecked) == 0 {
			t.Errorf("the check, without the right to read settings: %v, %v", r, err)
		}
		if err := cassandra.CreateSchema(t.Context(), reader, cfg); err == nil || !strings.Contains(err.Error(), "MODIFY permission") {
			t.Errorf("CreateSchema: %v", err)
		}
	})
}
