package run

import (
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

func TestLockThatGoesToAWaiterNamesNoHolder(t *testing.T) {
	const want = `"report" was not acquired: earlier waiters come first`
	if got := heldError(ownership.Holder{Resource: "report"}).Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
