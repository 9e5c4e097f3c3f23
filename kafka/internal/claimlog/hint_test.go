package claimlog

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
)

func TestHintsExpireAndAreSwept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		put := func(scope, key, value string, ttl time.Duration) {
			t.Helper()
			if err := l.PutHint(t.Context(), hint.Hint{Scope: scope, Key: key, Value: value, TTL: ttl}); err != nil {
				t.Fatal(err)
			}
		}
		want := func(values map[string]string, stored int) {
			t.Helper()
			reader := openTestLog(t, 0, opts)
			got, _ := reader.Hints(t.Context(), "s")
			reader.mu.Lock()
			defer reader.mu.Unlock()
			if !maps.Equal(got, values) || len(reader.hints) != stored {
				t.Fatalf("%v of %d hints, want %v of %d", got, len(reader.hints), values, stored)
			}
			if reader.lastValid != reader.next-1 && stored == 0 {
				t.Error("the log ends with a tombstone")
			}
		}
		put("s", "short", "1", time.Minute)
		put("s", "long/key", "2", time.Hour)
		put("other", "short", "3", time.Minute)
		want(map[string]string{"short": "1", "long/key": "2"}, 3)
		time.Sleep(2 * time.Minute)
		want(map[string]string{"long/key": "2"}, 3)
		put("s", "long/key", "", 0)
		want(nil, 0)
	})
}

// Every release must skip a hint, whatever its version, because a known key with a newer version stops the reader.
func TestHintsAreForeignToTokens(t *testing.T) {
	r, err := decode([]byte(hintPrefix+"s/key"), []byte(`{"v":2}`))
	if err != nil || r.Kind != kindForeign {
		t.Errorf("got %+v, %v", r, err)
	}
}
