package schema

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// Cassandra accepts these values, and then cannot replay its commit log.
func TestNullElementsAreNotStored(t *testing.T) {
	withBoth(t, func(t *testing.T, open opener) {
		f := newFixture(t, table("p int, c int, v frozen<list<text>>, m map<int, frozen<map<int, text>>>, u frozen<tuple<int, set<text>>>"))
		w := f.own(open(f, f.db), 1)
		for assignment, values := range map[string][2]any{
			"v = ?":         {[]string{""}, []*string{nil}},
			"m[1] = ?":      {map[int]string{1: ""}, map[int]*string{1: nil}},
			"m = m + ?":     {map[int]map[int]string{1: {1: ""}}, map[int]map[int]*string{1: {1: nil}}},
			"u = (null, ?)": {[]string(nil), []*string{nil}},
		} {
			update := "UPDATE ks.t SET " + assignment + " WHERE p = 1 AND c = 1"
			testutil.Must(f, f.write(w, update, values[0]))
			if err := f.write(w, update, values[1]); !errors.Is(err, cassandra.ErrStatement) {
				t.Errorf("%s: %v", assignment, err)
			}
		}
	})
}
