package shard_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

type warnings []error

func (w *warnings) OnTrouble(e ownership.TroubleEvent) { *w = append(*w, e.Err) }

func TestJoinWarnsOfAWildcardAddress(t *testing.T) {
	for address, want := range map[string]bool{
		":8001":                  true,
		"0.0.0.0:8001":           true,
		"[::]:8001":              true,
		"https://0.0.0.0/shards": true,
		"":                       false,
		"127.0.0.1:8001":         false,
		"[::1]:8001":             false,
		"orders-0.orders:8001":   false,
		"unix:///run/a.sock":     false,
		"any other text":         false,
	} {
		var got warnings
		hooks := func(cfg *lease.Config) { cfg.Hooks = ownership.Hooks{&got} }
		backend, err := memory.Shards(memory.NewStore(memory.StoreOptions{}), "a", hooks)
		testutil.Must(t, err)
		cfg := shard.Config{Name: "s", Size: 1, Address: address}
		m, err := shard.Join(t.Context(), backend, cfg, shardtest.NewLedger(t).Work)
		testutil.Must(t, err)
		testutil.Must(t, m.Close(context.Background()))

		warned := strings.Contains(fmt.Sprint(got), fmt.Sprintf("Address is %q", address))
		if warned != want {
			t.Errorf("Address %q: the warnings are %v, want one: %v", address, got, want)
		}
	}
}
