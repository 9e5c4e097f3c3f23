//go:build linux

package sqlfence_test

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

func TestOnlyErrorsThatCanBeRepairedAreRecoverable(t *testing.T) {
	onEach(t, all, func(t *testing.T, d *database) {
		f := d.fence(sqlfence.Config{})
		stamp := fence.Stamp{Resource: "r", Token: 1}
		w, err := f.TakeOverAs(t.Context(), stamp, "a")
		testutil.Must(t, err)
		_, duplicateKey := w.Write(t.Context(), d.exec("INSERT INTO counters VALUES (0, 0)"))
		_, syntax := w.Write(t.Context(), d.exec("INSERT INTO"))
		for _, err := range []error{duplicateKey, syntax} {
			if err == nil || errors.Is(err, ownership.ErrRecoverable) {
				t.Errorf("got %v, want a final error", err)
			}
		}
		d.run("DROP TABLE effects")
		_, droppedTable := w.Write(t.Context(), d.exec("DELETE FROM effects"))
		d.run("DROP TABLE tenure_fence")
		_, droppedFence := f.TakeOverAs(t.Context(), stamp, "a")
		for _, err := range []error{droppedTable, droppedFence} {
			if !errors.Is(err, ownership.ErrRecoverable) {
				t.Errorf("got %v, want a recoverable error", err)
			}
		}
	})
}
