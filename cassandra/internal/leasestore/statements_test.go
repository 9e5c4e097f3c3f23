package leasestore

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// each calls f with every template of a store, by name.
func eachTemplate(t statements, f func(name string, t cqlclient.Template)) {
	v := reflect.ValueOf(t)
	for i := range v.NumField() {
		f(v.Type().Field(i).Name, cqlclient.Template{CQL: v.Field(i).Field(0).String(), Names: stringsOf(v.Field(i).Field(1))})
	}
}

func stringsOf(v reflect.Value) []string {
	var list []string
	for i := range v.Len() {
		list = append(list, v.Index(i).String())
	}
	return list
}

// The statements as the server gets them. What they are for is said where they
// are built; a change here is a change of the protocol.
func TestStatementTexts(t *testing.T) {
	want := map[string]string{
		"open":      `INSERT INTO "ks".tenure_session (id,owner,seq,ttl) VALUES (?,?,?,?) IF NOT EXISTS USING TTL ?`,
		"renew":     `UPDATE "ks".tenure_session USING TTL ? SET owner=?,seq=?,ttl=?,revoked=null WHERE id=? IF seq=? AND dead=null AND revoked=? AND ttl!=-1`,
		"kill":      `UPDATE "ks".tenure_session USING TTL ? SET seq=-1,dead=true,ttl=? WHERE id=? IF seq=? AND dead=null AND ttl!=-1`,
		"recertify": `UPDATE "ks".tenure_session USING TTL ? SET ttl=?,dead=true,seq=-1 WHERE id=? IF seq=-1 AND dead=true AND ttl!=-1`,
		"revoke":    `UPDATE "ks".tenure_session USING TTL ? SET revoked=? WHERE id=? IF seq>=0 AND dead=null AND revoked=null AND ttl!=-1`,
		"end":       `DELETE FROM "ks".tenure_session WHERE id=? IF seq=? AND dead=null AND ttl!=-1`,
		"session":   `SELECT owner,seq,ttl,dead,revoked,ttl(dead) AS dead_ttl,ttl(seq) AS seq_ttl FROM "ks".tenure_session WHERE id=?`,

		"fence":  `UPDATE "ks".tenure_ownership USING TTL 0 SET fence=? WHERE bucket=? IF fence=?`,
		"insert": `INSERT INTO "ks".tenure_ownership (bucket,resource,held,session,attempt,owner) VALUES (?,?,?,?,?,?) IF NOT EXISTS USING TTL 0`,
		"take": `UPDATE "ks".tenure_ownership USING TTL 0 SET held=?,session=?,attempt=?,owner=? WHERE bucket=? AND resource=?` +
			` IF attempt=? AND held!=-1 AND session!=ffffffff-ffff-ffff-ffff-ffffffffffff AND owner!='#'`,
		"freeRow":     `UPDATE "ks".tenure_ownership USING TTL 0 SET held=0,session=?,attempt=?,owner='' WHERE bucket=? AND resource=? IF attempt=?`,
		"bucket":      `SELECT resource,fence,held,session,attempt,owner FROM "ks".tenure_ownership WHERE bucket=?`,
		"bucketFence": `SELECT fence FROM "ks".tenure_ownership WHERE bucket=? LIMIT 1`,
		"bucketRows":  `SELECT resource,held,session,attempt,owner FROM "ks".tenure_ownership WHERE bucket=? AND resource IN ?`,
	}
	eachTemplate(newStatements("ks", cqlname.OwnershipTable), func(name string, got cqlclient.Template) {
		if strings.TrimSpace(got.CQL) != want[name] {
			t.Errorf("%s:\n  %s\nwant\n  %s", name, got.CQL, want[name])
		}
		if strings.Count(got.CQL, "?") != len(got.Names) {
			t.Errorf("%s: %d markers, names %v", name, strings.Count(got.CQL, "?"), got.Names)
		}
		delete(want, name)
	})
	for name := range want {
		t.Errorf("%s: there is no such statement", name)
	}
}

// USING TTL 0 means for ever. No statement can carry it: every TTL is a named
// parameter, and those are looked at last of all.
func TestTTLGuard(t *testing.T) {
	eachTemplate(newStatements("ks", cqlname.OwnershipTable), func(name string, tm cqlclient.Template) {
		at := strings.Index(tm.CQL, "TTL")
		if at < 0 || strings.Contains(tm.CQL, cqlname.OwnershipTable) { // grants must never expire
			return
		}
		if !strings.HasPrefix(tm.CQL[at:], "TTL ?") {
			t.Fatalf("%s has a literal TTL", name)
		}
		if i := strings.Count(tm.CQL[:at], "?"); tm.Names[i] != cqlclient.TTLParam {
			t.Fatalf("%s: its TTL is named %q", name, tm.Names[i])
		}
		for _, bad := range []any{0, -1, nil, cqlclient.MaxTTL + 1, int64(5), "5"} {
			_, err := cqlclient.CAS(t.Context(), nil, cqlclient.Route{}, (*sessionRow).destinations, tm.Bind(cqlclient.Values{cqlclient.TTLParam: bad}))
			if cqlclient.OutcomeOf(err) != ownership.NotApplied || !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%s under TTL %v: %v", name, bad, err)
			}
		}
		if err := tm.Bind(cqlclient.Values{cqlclient.TTLParam: 1}).CheckTTL(); err != nil {
			t.Errorf("%s under TTL 1: %v", name, err)
		}
	})
}

// No TTL is rounded: 999 ms must not become 0 (a bug of a known lock).
func TestTTLIsNeverRounded(t *testing.T) {
	s := &Store{stmts: newStatements("ks", cqlname.OwnershipTable)}
	for _, ttl := range []time.Duration{0, -time.Second, 1, time.Millisecond, 999 * time.Millisecond, 1500 * time.Millisecond, time.Second + 1} {
		n := lease.Session{ID: lease.NewID(), Owner: "o", TTL: ttl}
		for what, r := range map[string]lease.Result[lease.Session]{
			"Open": s.Open(t.Context(), n), "Renew": s.Renew(t.Context(), n, 0, lease.ID{}), "Revoke": s.Revoke(t.Context(), n.ID, lease.NewID(), ttl),
		} {
			if r.Outcome != ownership.NotApplied || !errors.Is(r.Err, ownership.ErrInvalid) {
				t.Errorf("%s under %v: %v, %v", what, ttl, r.Outcome, r.Err)
			}
		}
	}
	for d, want := range map[time.Duration]int{-1: 0, 0: 0, 1: 1, time.Second: 1, time.Second + 1: 2, 1 << 62: cqlclient.MaxTTL} {
		if got := secondsUp(d); got != want {
			t.Errorf("secondsUp(%v) = %d, want %d", d, got, want)
		}
	}
}
