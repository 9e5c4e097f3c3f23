package cqlcheck

import (
	"errors"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// Newer servers have another way to write a range.
func TestBetweenIsARange(t *testing.T) {
	err := checkStatement("DELETE FROM t WHERE a = ? AND k BETWEEN 'a' AND ?", Table{Keyspace: "ks", Name: "t", Clustering: []string{"k"}, Operations: true})
	if !errors.Is(err, ownership.ErrInvalid) {
		t.Errorf("%v; want a range to be refused, for operations can be in it", err)
	}
}

func FuzzCheck(f *testing.F) {
	for _, s := range []string{"UPDATE t USING TTL ? SET a[1] = {b: (int) f(:c)} WHERE (c) > (1) IF EXISTS", "DELETE a FROM t WHERE c = 1", "INSERT INTO t (c) VALUES (?)", "", "'", "\"", "$$", "--", "/*", ":", "a.b = 'c'", "\"\"\"", "x\xff'"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		_ = checkStatement(s, Table{Keyspace: "k", Name: "t", Clustering: []string{"c"}}) // must not panic or hang
	})
}

// What the server takes in a conditional batch, and would get past the fence, is
// refused here. Each was tried on a real one.
func TestCheckStatement(t *testing.T) {
	table := Table{Keyspace: "ks", Name: "shard", Clustering: []string{"k", "L"}}
	for _, cql := range []string{
		"INSERT INTO shard (a, k, v) VALUES (?, ?, ?)",
		"insert into ks.shard (a, k, v) values (1, 2, 'USING TIMESTAMP fence')  IF NOT EXISTS USING TTL 60",
		"UPDATE shard USING TTL ? SET v = v + {'fence'} WHERE a = 1 AND k = 2 IF v = 'x'",
		"DELETE FROM shard WHERE a = 1 AND k = 2",
		"DELETE FROM shard WHERE a = 1 AND K > 2 IF EXISTS",
		"DELETE FROM shard WHERE a = 1 AND (k, \"L\") > (1, 2)",
		"DELETE v FROM shard WHERE a = 1 AND k = 2",
		"UPDATE shard SET v = 1 WHERE a = 1 AND k = 2 IF v IN (1, 2)",
		"DELETE total FROM shard WHERE a = 1",
		"UPDATE shard SET timestamp = 1, json = 'x' WHERE a = 1 AND k = 2",
		"INSERT INTO shard (a, k, json) VALUES (?, ?, ?)",
		"UPDATE shard USING TTL 5 SET timestamp = 1 WHERE a = 1 AND k = 2",
		"UPDATE shard SET v = :fence WHERE a = 1 AND k = 2",
		"UPDATE KS . \"shard\" SET v = 1.5 WHERE a = 1 AND k = 2",
		"/* audit */ INSERT INTO shard (a, k) VALUES (1, 2);",
		"-- audit\nINSERT/**/INTO shard (a, k) VALUES (1, 2) // fence",
		"UPDATE shard SET u = {fence: 1}, u.fence = 2 WHERE a = 1 AND k = 2",
		"DELETE FROM shard WHERE a = (int) ? AND (k = (frozen<list<int>>) [1])",
		"DELETE shard FROM ks.shard WHERE a = 1 AND k = 2",
	} {
		if err := checkStatement(cql, table); err != nil {
			t.Errorf("%s\n  %v", cql, err)
		}
	}
	for cql, want := range map[string]string{
		"INSERT INTO app.other (a, k) VALUES (1, 2)":     "table is app.other: it must be ks.shard",
		"INSERT INTO other (a, k) VALUES (1, 2)":         "table is other: it must be ks.shard",
		"UPDATE app . shard SET v = 1 WHERE a = 1":       "table is app.shard: it must be ks.shard",
		"UPDATE \"Shard\" SET v = 1 WHERE a = 1":         "table is Shard: it must be ks.shard",
		"DELETE shard FROM ks.other WHERE a = 1":         "table is ks.other: it must be ks.shard",
		"INSERT INTO shard . \"fence\" (a) VALUES (1.5)": "table is shard.fence",
		"":                            "INSERT, UPDATE or DELETE",
		"SELECT * FROM shard":         "INSERT, UPDATE or DELETE",
		"TRUNCATE shard":              "INSERT, UPDATE or DELETE",
		"BEGIN BATCH":                 "INSERT, UPDATE or DELETE",
		"INSERT INTO shard JSON '{}'": "JSON",
		"INSERT INTO shard JSON :values DEFAULT UNSET":                             "JSON",
		"INSERT INTO shard (a, k) VALUES (1, 2) USING TIMESTAMP 5":                 "TIMESTAMP",
		"UPDATE shard USING TTL 5 AND TIMESTAMP ? SET v = 1 WHERE a = 1 AND k = 2": "TIMESTAMP",
		"DELETE FROM shard USING TIMESTAMP 5 WHERE a = 1 AND k = 2":                "TIMESTAMP",
		"UPDATE shard SET fence = 9 WHERE a = 1":                                   "name fence;",
		"UPDATE shard SET \"fence_seq\" = 9 WHERE a = 1":                           "fence_seq",
		"INSERT INTO shard (a, FENCE_BATCH) VALUES (1, ?)":                         "fence_batch",
		"DELETE fence FROM shard WHERE a = 1":                                      "name fence;",
		"DELETE FROM shard WHERE a = 1":                                            "whole partition",
		"DELETE FROM ks.shard WHERE a = 1 AND \"K\" = 2":                           "whole partition",
		"DELETE FROM shard WHERE a = 'k' /* k */":                                  "whole partition",
		"UPDATE shard SET total = 1 --\r, fence = 1 \n WHERE a = 1":                "name fence;",
		"UPDATE shard SET total = 1 //\r, fence_seq = 1 \n WHERE a = 1":            "fence_seq",
		"INSERT INTO shard --\r JSON '{}'":                                         "JSON",
		"DELETE --\rFROM shard WHERE a = 1":                                        "whole partition",
		"DELETE FROM shard WHERE a = {k: 1}":                                       "whole partition",
		"DELETE FROM shard WHERE a = k(1)":                                         "whole partition",
		"DELETE FROM shard WHERE a = (k) 1":                                        "whole partition",
		"DELETE FROM shard WHERE a = 1 AND (k) = ?":                                "its own value",
		"DELETE FROM shard WHERE a = 1 AND k = 1; DELETE FROM shard":               "the end of the statement",
		"DELETE FROM shard WHERE a = 1 /* AND k = 1":                               "close every quote",
		"DELETE FROM shard WHERE a = " + strings.Repeat("[", 1000):                 "nesting",
		"DELETE FROM shard WHERE a = : k":                                          "whole partition",
		"DELETE FROM shard WHERE a = :\"k\"":                                       "whole partition",
		"INSERT INTO shard (a, k) VALUES (1, 2) USING TTL : x AND TIMESTAMP : y":   "TIMESTAMP",
		"INSERT INTO shard (a, k) VALUES (1, 2) USING TTL :\"x\" AND TIMESTAMP 9":  "TIMESTAMP",
		"DELETE FROM shard WHERE a = 1 IF k = 2":                                   "whole partition",
		"DELETE FROM shard WHERE a = 1 AND k IN (1, 2)":                            "IN,",
		"UPDATE shard SET v = 1 WHERE a in ? AND k = 1 IF v = 2":                   "IN,",
	} {
		err := checkStatement(cql, table)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n  %v\nwant it to mention %q", cql, err, want)
		}
	}
	// A table may have a name of the fence's words.
	if err := checkStatement("INSERT INTO fence.fence_seq (a, k) VALUES (1, 2)", Table{Keyspace: "fence", Name: "fence_seq", Clustering: []string{"k"}}); err != nil {
		t.Error(err)
	}
	if err := checkStatement("UPDATE fence SET fence = 1 WHERE a = 1", Table{Keyspace: "ks", Name: "fence", Clustering: []string{"k"}}); err == nil {
		t.Error("the column of a table of the same name is not noticed")
	}
}

func checkStatement(cql string, t Table) error {
	t.Reserved = []string{"fence", "fence_seq", "fence_batch"}
	_, err := t.Check(cql)
	return err
}
