package leasestore

import (
	"github.com/scylladb/gocqlx/v2/qb"
	"github.com/scylladb/gocqlx/v2/table"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
)

// sessionMeta describes the table with one row per live process. A row's cells share one TTL. A death certificate
// has seq = -1 and dead = true, and its ttl is the number of seconds that claimants must wait.
var sessionMeta = table.Metadata{
	Name:    cqlname.SessionTable,
	Columns: []string{"id", "owner", "seq", "ttl", "dead", "revoked"},
	PartKey: []string{"id"},
}

// ownershipMeta describes the grant tables, with one partition per bucket and one row per resource. fence is the bucket's
// highest token, and held is the grant's token (token is a reserved word). Cells are written with TTL 0, and
// partitions are never deleted.
var ownershipMeta = table.Metadata{
	Columns: []string{"bucket", "resource", "fence", "held", "session", "attempt", "owner"},
	PartKey: []string{"bucket"},
	SortKey: []string{"resource"},
}

// These conditions are always true. A failed CAS returns the columns that its conditions name, so they save a read.
var (
	returnTTL   = qb.NeLit("ttl", "-1")
	returnGrant = []qb.Cmp{
		qb.NeLit("held", "-1"), // tokens are not negative
		qb.NeLit("session", "ffffffff-ffff-ffff-ffff-ffffffffffff"), // session ids are random
		qb.NeLit("owner", "'#'"),                                    // owner names are not empty
	}
)

// statements holds a Store's CQL. Conditions are parameters, so one prepared statement serves both a value and
// null.
type statements struct {
	open, renew, kill, revoke, end, session cqlclient.Template
	recertify                               cqlclient.Template
	fence, insert, take, freeRow            cqlclient.Template
	bucket, bucketFence, bucketRows         cqlclient.Template
}

// qualified prefixes the table's name with the keyspace.
func qualified(keyspace string, m table.Metadata) *table.Table {
	m.Name = cqlclient.Quote(keyspace) + "." + m.Name
	return table.New(m)
}

func newStatements(keyspace, grantTable string) statements {
	grants := ownershipMeta
	grants.Name = grantTable
	session, owned := qualified(keyspace, sessionMeta), qualified(keyspace, grants)
	id := qb.Eq("id")
	bucket, row := qb.Eq("bucket"), owned.PrimaryKeyCmp()
	notDead := qb.EqLit("dead", "null")
	return statements{
		open: cqlclient.Build(qb.Insert(session.Name()).Columns("id", "owner", "seq", "ttl").Unique().TTLNamed(cqlclient.TTLParam)),
		// Rewrite every cell, or the omitted ones would expire early.
		renew: cqlclient.Build(qb.Update(session.Name()).TTLNamed(cqlclient.TTLParam).
			Set("owner", "seq", "ttl").SetLit("revoked", "null").Where(id).
			If(qb.EqNamed("seq", "expected"), notDead, qb.EqNamed("revoked", "acknowledged"), returnTTL)),
		// IF NOT EXISTS would fail on a leftover cell with a longer TTL. seq = -1 rejects a renewal that a coordinator
		// started before the expiry.
		kill: cqlclient.Build(qb.Update(session.Name()).TTLNamed(cqlclient.TTLParam).
			SetLit("seq", "-1").SetLit("dead", "true").Set("ttl").Where(id).
			If(qb.EqNamed("seq", "expected"), notDead, returnTTL)),
		recertify: cqlclient.Build(qb.Update(session.Name()).TTLNamed(cqlclient.TTLParam).
			Set("ttl").SetLit("dead", "true").SetLit("seq", "-1").Where(id).If(qb.EqLit("seq", "-1"), qb.EqLit("dead", "true"), returnTTL)),
		revoke: cqlclient.Build(qb.Update(session.Name()).TTLNamed(cqlclient.TTLParam).Set("revoked").Where(id).
			If(qb.GtOrEqLit("seq", "0"), notDead, qb.EqLit("revoked", "null"), returnTTL)),
		end:     cqlclient.Build(qb.Delete(session.Name()).Where(id).If(qb.EqNamed("seq", "expected"), notDead, returnTTL)),
		session: cqlclient.Build(session.SelectBuilder("owner", "seq", "ttl", "dead", "revoked", "ttl(dead) AS dead_ttl", "ttl(seq) AS seq_ttl")),

		fence: cqlclient.Build(qb.Update(owned.Name()).TTL(0).SetNamed("fence", "next").Where(bucket).If(qb.EqNamed("fence", "expected"))),
		insert: cqlclient.Build(qb.Insert(owned.Name()).TTL(0).
			Columns("bucket", "resource", "held", "session", "attempt", "owner").Unique()),
		take: cqlclient.Build(qb.Update(owned.Name()).TTL(0).Set("held", "session", "attempt", "owner").Where(row...).
			If(append([]qb.Cmp{qb.EqNamed("attempt", "over")}, returnGrant...)...)),
		freeRow: cqlclient.Build(qb.Update(owned.Name()).TTL(0).SetLit("held", "0").SetNamed("session", "none").SetNamed("attempt", "none").
			SetLit("owner", "''").Where(row...).If(qb.EqNamed("attempt", "expected"))),

		bucket:      cqlclient.Build(qb.Select(owned.Name()).Columns("resource", "fence", "held", "session", "attempt", "owner").Where(bucket)),
		bucketFence: cqlclient.Build(qb.Select(owned.Name()).Columns("fence").Where(bucket).Limit(1)),
		bucketRows: cqlclient.Build(qb.Select(owned.Name()).Columns("resource", "held", "session", "attempt", "owner").
			Where(bucket, qb.In("resource"))),
	}
}

// sessionRow holds a session's columns; nil is null.
type sessionRow struct {
	owner   *string
	seq     *int64
	ttl     *int
	dead    *bool
	deadTTL *int
	seqTTL  *int
	revoked *cqlclient.UUID
}

// permanent is meaningful only for a read of seq_ttl. The response to a write lacks that column.
func (r sessionRow) permanent() bool { return r.seq != nil && r.seqTTL == nil }

func (r *sessionRow) destinations() map[string]any {
	return map[string]any{"owner": &r.owner, "seq": &r.seq, "ttl": &r.ttl, "dead": &r.dead, "dead_ttl": &r.deadTTL, "seq_ttl": &r.seqTTL, "revoked": &r.revoked}
}

// grantRow holds a resource's columns and its bucket's counter.
type grantRow struct {
	resource         *string
	fence, held      *int64
	session, attempt *cqlclient.UUID
	owner            *string
}

func (r *grantRow) destinations() map[string]any {
	return map[string]any{"resource": &r.resource, "fence": &r.fence, "held": &r.held, "session": &r.session, "attempt": &r.attempt, "owner": &r.owner}
}
