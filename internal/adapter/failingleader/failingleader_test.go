package failingleader_test

import (
	"maps"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/failingleader"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestStoredFormat(t *testing.T) {
	var store hint.Memory
	failingleader.Publisher(&store)(t.Context(), "a/b", "web:1#2")
	stored, err := store.Hints(t.Context(), "failing-leader")
	if err != nil || stored["a/b"] != "1:web:1#2" {
		t.Errorf("the hints are %v, %v", stored, err)
	}
	testutil.Must(t, store.PutHint(t.Context(), hint.Hint{Scope: "failing-leader", Key: "newer", Value: "2:x", Version: 1, TTL: time.Minute}))
	owners, err := failingleader.Read(t.Context(), &store)
	if want := map[string]string{"a/b": "web:1#2", "newer": ""}; err != nil || !maps.Equal(owners, want) {
		t.Errorf("the owners are %v, %v; want %v", owners, err, want)
	}
}
