package console

import (
	"cmp"
	"errors"
	"fmt"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// quoting is like the error of a session whose connections are refused.
type quoting struct{ cause error }

func (q quoting) Error() string { return "connecting: " + q.cause.Error() }
func (q quoting) Quoted() error { return q.cause }

func TestOnlyTheLibrarysWordsAreRewritten(t *testing.T) {
	const phrase = "run CreateSchema"
	invalid := ownership.Invalid("TokenFloor", phrase, "must exist", phrase)
	const rewritten = "--token-floor is run CreateSchema: it must exist; run 'tenure schema apply'"
	for _, c := range []struct {
		err  error
		want string // It is empty if the text must not change.
	}{
		{errors.New("./raiseTokenFloor.sh; " + phrase), ""},
		{ownership.Invalid("topic TokenFloor", "Timing.TTL", "must not "+phrase, "grant Read on topic AllowSingleReplica"), ""},
		{invalid, rewritten},
		{fmt.Errorf("%s: %w; %[1]s", phrase, invalid), phrase + ": " + rewritten + "; " + phrase},
		{WithStatus(1, errors.Join(invalid, errors.New(phrase), invalid)), rewritten + "\n" + phrase + "\n" + rewritten},
		{cassandra.Finding{Subject: "keyspace TokenFloor", Problem: "above Timing.TTL = 1s", Consequence: "c", Remedy: phrase},
			"keyspace TokenFloor: above --ttl = 1s; c; run 'tenure schema apply'"},
		{quoting{&cqlerror.Explained{Meaning: "m", Err: errors.New(phrase), Remedy: phrase}},
			"connecting: m: run CreateSchema; run 'tenure schema apply'"},
	} {
		before := c.err.Error()
		if got, want := ErrorText(c.err), cmp.Or(c.want, before); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if c.err.Error() != before {
			t.Errorf("the error itself has changed to %q", c.err)
		}
	}
}
