package shard_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestInvalidConfigSendsNothing(t *testing.T) {
	store := memory.NewStore(memory.StoreOptions{})
	backend, err := memory.Shards(store, "a")
	testutil.Must(t, err)
	for want, cfg := range map[string]shard.Config{
		`Name is ""`:       {Size: 1},
		`Name is "a/b"`:    {Size: 1, Name: "a/b"},
		`Name is "xxx`:     {Size: 1, Name: strings.Repeat("x", 1<<20)},
		"Size is 0":        {Name: "s"},
		"Size is 65537":    {Name: "s", Size: shard.MaxSize + 1},
		"Weight is -1":     {Name: "s", Size: 1, Weight: -1},
		"Weight is 1001":   {Name: "s", Size: 1, Weight: 1001},
		"MaxShards is -1":  {Name: "s", Size: 1, MaxShards: -1},
		"MaxMoves is -1":   {Name: "s", Size: 1, MaxMoves: -1},
		`Address is "a\n"`: {Name: "s", Size: 1, Address: "a\n"},
	} {
		err := shard.Run(t.Context(), backend, cfg, shardtest.NewLedger(t).Work)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), want) || len(err.Error()) > 300 {
			t.Errorf("got %.400v, want a short error with %s", err, want)
		}
	}
	if sent := store.Counts(); len(sent) > 0 {
		t.Errorf("requests: %v", sent)
	}
}

// The values were computed from the documented rule with Python's hashlib.
func TestOfNeverChanges(t *testing.T) {
	for key, want := range map[string]int{"": 652, "alice": 207, "zoë": 117, "order-42": 703} {
		if got := shard.Of(key, 1000); got != want {
			t.Errorf("Of(%q, 1000) = %d, want %d", key, got, want)
		}
	}
}
