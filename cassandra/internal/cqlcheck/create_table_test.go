package cqlcheck

import "testing"

func TestParseCreateTable(t *testing.T) {
	for cql, want := range map[string]CreateTable{
		`CREATE TABLE App.Reports (k int PRIMARY KEY)`:                          {"app", "reports", false},
		"-- reports\ncreate /* a */ table if not exists \"App\" . \"T\"(k int)": {"App", "T", true},
		`CREATE COLUMNFAMILY IF NOT EXISTS t (k int PRIMARY KEY);`:              {"", "t", true},
	} {
		if got, ok := ParseCreateTable(cql); !ok || got != want {
			t.Errorf("%s: got %+v, %t; want %+v", cql, got, ok, want)
		}
	}
	for _, cql := range []string{"", "CREATE", "CREATE TABLE", "CREATE TABLE IF EXISTS t", "CREATE TABLE app.", `CREATE TABLE "t`, "CREATE TYPE t (a int)", "ALTER TABLE t ADD v int"} {
		if got, ok := ParseCreateTable(cql); ok {
			t.Errorf("%s: got %+v", cql, got)
		}
	}
}
