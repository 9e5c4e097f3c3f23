package cqlclient

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// guard returns at the end of its context, whatever the driver does, and passes
// on a panic as an error.
func TestGuard(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	why := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	entered := make(chan struct{})
	go func() {
		<-entered
		cancel(why)
	}()
	_, err := interruptible(ctx, func(context.Context) (int, error) {
		close(entered)
		<-release // as gocql on a full socket
		return 1, nil
	})
	if !errors.Is(err, context.Canceled) || !errors.Is(err, why) || OutcomeOf(err) != ownership.Unknown {
		t.Errorf("%v; want the context's end, its cause, and an unknown outcome", err)
	}
	_, err = interruptible(t.Context(), func(context.Context) (int, error) { panic("driver") })
	if err == nil || !strings.Contains(err.Error(), "driver") || OutcomeOf(err) != ownership.Unknown {
		t.Errorf("%v; want the panic", err)
	}
	if v, err := interruptible(t.Context(), func(context.Context) (int, error) { return 7, nil }); v != 7 || err != nil {
		t.Errorf("%v, %v", v, err)
	}
	ended, cancelEnded := context.WithCancel(t.Context())
	cancelEnded()
	_, err = send(ended, Route{}, func(context.Context) (int, error) { t.Error("sent"); return 0, nil })
	if OutcomeOf(err) != ownership.NotApplied || !errors.Is(err, context.Canceled) {
		t.Errorf("%v; want it not sent", err)
	}
}

func TestInListsRespectGuardrails(t *testing.T) {
	keys := rand.New(rand.NewPCG(1, 1)).Perm(100)
	for limit, wantRefusals := range map[int]int{25: 0, 10: 2} {
		var got []int
		refusals := 0
		err := InChunks(keys, func(chunk []int) error {
			if len(chunk) > limit {
				refusals++
				return errors.New("Guardrail in_select_cartesian_product violated")
			}
			got = append(got, chunk...)
			return nil
		})
		if err != nil || refusals != wantRefusals || !slices.Equal(got, keys) {
			t.Errorf("limit %d: %v, %d refusals, read %v", limit, err, refusals, got)
		}
	}
}
