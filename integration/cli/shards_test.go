//go:build linux

package cli

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (f *fixture) join(t *testing.T, backend, owner string, work shard.Work) *shard.Member {
	sets, err := f.shards(t.Context(), backend, owner, nil)
	testutil.Must(t, err)
	m, err := shard.Join(t.Context(), sets, shard.Config{Name: "set", Size: 4}, work)
	testutil.Must(t, err)
	t.Cleanup(func() { m.Close(context.Background()) })
	return m
}

// awaitBalance waits until m sees two members with two shards each.
func awaitBalance(t *testing.T, m *shard.Member) {
	testutil.Until(t, patience, "the set is balanced", func() bool {
		members := m.Members()
		return len(members) == 2 && !slices.ContainsFunc(members, func(m shard.MemberInfo) bool { return m.Shards != 2 || m.Refused > 0 })
	})
}

// await repeats a command until its output matches a pattern.
func (c command) await(t *testing.T, pattern, args string) {
	t.Helper()
	testutil.Until(t, patience, args+" shows "+pattern, func() bool {
		p := c.start(t, strings.Fields(args)...)
		testutil.Must(t, p.result())
		matched := regexp.MustCompile(pattern).MatchString(p.output())
		if matched {
			t.Logf("tenure %s\n%s", args, p.output())
		}
		return matched
	})
}

func TestOperateShards(t *testing.T) {
	f := fullFixture(t)
	inParallel(t, func(t *testing.T, backend string) {
		tenure := f.commands[backend]
		a := f.join(t, backend, "a", holdShard)
		f.join(t, backend, "b", holdShard)
		awaitBalance(t, a)
		tenure.await(t, `set +4 +2 +4 +0 +0 +0 +0`, "status shards")
		tenure.await(t, `set(-slots)?/3 +[ab]#`, "list")
		tenure.await(t, `set/3 +[ab]#.* running`, "holder set/3")

		for _, command := range []string{"move", "revoke"} {
			from, _ := a.Lookup(3)
			other := map[string]string{"a": "b", "b": "a"}[from.Owner.Name]
			tenure.start(t, command, "--yes", "set/3").want(0, "set/3 has moved to "+other+"#")
			awaitBalance(t, a)
		}

		f.join(t, backend, "sick", func(context.Context, int, *ownership.Tenure) error { return errors.New("disk\x1b[2J full") })
		tenure.await(t, `sick#\w+ +- +0 +0 +refusing +\d +disk\\x1b\[2J full`, "status shards set")
		tenure.start(t, "drain", "--yes", "set", "a").want(0, "is drained")
		tenure.await(t, `(\d +b#.* running +-\n){4}`, "status shards set --routes")
		tenure.start(t, "drain", "--yes", "set", "b").want(1, "start or repair one")
	})
}

// operateShards is act for the role Shard operator.
func operateShards(t *testing.T, root *fixture, backend string, tenure func(args string) error) error {
	if err := tenure("status shards set"); err != nil { // A missing permission to read needs no members.
		return err
	}
	a := root.join(t, backend, "a", holdShard)
	defer a.Close(t.Context())
	b := root.join(t, backend, "b", holdShard)
	defer b.Close(t.Context())
	awaitBalance(t, a)
	if err := tenure("move --yes set/0"); err != nil {
		return err
	}
	awaitBalance(t, a)
	if err := tenure("revoke --yes set/1"); err != nil {
		return err
	}
	awaitBalance(t, a)
	return tenure("drain --yes set a")
}
