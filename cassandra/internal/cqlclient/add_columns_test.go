package cqlclient

import (
	"strings"
	"testing"

	"github.com/gocql/gocql"
)

func TestAddIfNotExistsIsEmulated(t *testing.T) {
	syntax := serverError{gocql.ErrCodeSyntax, "no viable alternative at input 'IF'"}
	for _, c := range []struct {
		cql, wantApplied string
		wantErr          error
	}{
		{`ALTER TABLE "k"."T" ADD IF NOT EXISTS (a map<int, frozen<set<int>>> STATIC, OLD int, "B" int);`, `ALTER TABLE "k"."T" ADD (a map<int, frozen<set<int>>> STATIC, "B" int)`, nil},
		{`alter table t add if not exists a int`, `alter table t add (a int)`, nil},
		{`ALTER TABLE t ADD IF NOT EXISTS old int`, "", nil},
		{`ALTER TABLE t ADD IF NOT EXISTS (a int`, "", syntax},
		{`ALTER TABLE t ADD IF NOT EXISTS a int; DROP TABLE t`, "", syntax},
		{`ALTER TYPE t ADD IF NOT EXISTS a int`, "", syntax},
	} {
		var applied string
		err := withAddIfNotExists(c.cql, func(cql string) error {
			switch lower := strings.ToLower(cql); {
			case strings.Contains(lower, "if not exists"):
				return syntax
			case strings.Contains(lower, "old int"):
				return serverError{gocql.ErrCodeInvalid, "Column with name 'old' already exists"}
			}
			applied += cql
			return nil
		})
		if applied != c.wantApplied || err != c.wantErr {
			t.Errorf("%s: applied %q, %v", c.cql, applied, err)
		}
	}
}
