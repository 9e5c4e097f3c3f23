//go:build linux

package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Owners are frozen and killed at each step of a write, answers are lost, the owners' clocks fall a minute behind the
// journal, and a node dies. The same faults without the journal must do damage.
func TestChaos(t *testing.T) {
	const speculate = " WITH speculative_retry = '50ms'" // or reads wait for the dead node
	c := &chaos{verdicts: map[int]fence.Verdict{}, fixture: newFixture(t,
		"CREATE TABLE ks.account (id int PRIMARY KEY, balance int)"+speculate,
		"CREATE TABLE ks.history (account int, transfer int, amount int, PRIMARY KEY (account, transfer))"+speculate+" AND default_time_to_live = 86400",
		"CREATE TABLE ks.latest (transfer int PRIMARY KEY)"+speculate)}
	c.interrupt(owner{StopAt: midApply, Unfenced: true}, false)
	c.interrupt(owner{StopAt: midApply, Unfenced: true}, true)
	if len(c.violations) == 0 {
		t.Error("the unfenced control did no damage")
	}
	t.Logf("unfenced: %d violations: %q", len(c.violations), c.violations)
	c.reset()

	c.start(owner{LoseAnswers: true}).Leave()
	for _, kill := range []bool{false, true} {
		for _, point := range []stopPoint{beforeCommit, afterCommit, midApply, midReplay} {
			c.interrupt(owner{StopAt: point}, kill)
			switch {
			case point == beforeCommit && !kill:
				ahead := time.Now().Add(time.Minute).UnixMicro()
				c.exec("UPDATE ks.tenure_journal USING TIMESTAMP ? SET entry_id = ? WHERE journal = 'r' AND item = 'applied'", ahead, ahead)
			case point == beforeCommit && c.cluster.CanFault():
				testutil.Must(c, c.cluster.Node(1).Kill())
			}
		}
	}
	for _, v := range c.violations {
		t.Error(v)
	}
	counts := map[fence.Verdict]int{}
	for _, v := range c.verdicts {
		counts[v]++
	}
	if t.Logf("%d owners; verdicts: %v", c.token, counts); counts[fence.Stale] == 0 || counts[fence.Accepted] < 9*transfers {
		t.Error("too few writes were refused or accepted")
	}
}

type chaos struct {
	*fixture
	token int

	mu         sync.Mutex
	verdicts   map[int]fence.Verdict
	violations []string
}

func (c *chaos) start(o owner) *child.Process {
	c.token++
	o.Nodes, o.Keyspace, o.Token = c.cluster.Addresses(), c.keyspace, c.token
	return child.Start(c, fmt.Sprint("owner ", o.Token, " ", o.StopAt), ownerVariable, o, func(line []byte) {
		var e event
		err := json.Unmarshal(line, &e)
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.Violation != "" {
			c.violations = append(c.violations, e.Violation)
		} else if err == nil {
			c.verdicts[e.Transfer] = e.Verdict
		}
	})
}

// interrupt stops an owner, lets its successor work, resumes the owner unless it was killed, and audits the tables.
func (c *chaos) interrupt(o owner, kill bool) {
	if o.StopAt == midReplay { // leave an entry to replay
		crashed := c.start(owner{StopAt: afterCommit})
		crashed.Stopped()
		crashed.Kill()
	}
	victim := c.start(o)
	if victim.Stopped(); kill {
		victim.Kill()
	}
	c.start(owner{Unfenced: o.Unfenced}).Leave()
	if !kill {
		victim.Thaw()
		victim.Leave()
	}
	b := c.bank()
	found := b.violations()
	for id, verdict := range c.verdicts {
		if verdict != fence.Unknown && (verdict == fence.Accepted) != (b.entries[id] > 0) {
			found = append(found, fmt.Sprintf("transfer %d was %v and has %d entries", id, verdict, b.entries[id]))
		}
	}
	for _, v := range found {
		c.violations = append(c.violations, fmt.Sprintf("stopped %s, killed %v: %s", o.StopAt, kill, v))
	}
}

func (c *chaos) bank() *bank {
	b, err := readBank(func(cql string) *gocql.Query { return c.db.Query(fmt.Sprintf(cql, c.keyspace)).Idempotent(true) })
	testutil.Must(c, err)
	return b
}

func (c *chaos) reset() {
	c.exec("DELETE FROM ks.latest WHERE transfer IN ?", c.bank().latest)
	for id := range accounts {
		c.exec("DELETE FROM ks.account WHERE id = ?", id)
		c.exec("DELETE FROM ks.history WHERE account = ?", id)
	}
	c.violations = nil
	clear(c.verdicts)
}

// bank is the content of the three tables.
type bank struct {
	balances, sums [accounts]int
	entries        map[int]int // the history rows of each transfer
	latest         []int
}

// readBank retries, because a read repair can wait for the dead node.
func readBank(query func(cql string) *gocql.Query) (b *bank, err error) {
	for range 10 {
		if b, err = readBankOnce(query); err == nil {
			break
		}
	}
	return b, err
}

func readBankOnce(query func(cql string) *gocql.Query) (*bank, error) {
	b := &bank{entries: map[int]int{}}
	var account, id, amount int
	// The keys are listed, because a range scan times out until the cluster has noticed a dead node.
	var ids []string
	for i := range maxOwners * transfers {
		ids = append(ids, fmt.Sprint(10*(1+i/transfers)+1+i%transfers))
	}
	balances := query("SELECT id, balance FROM %s.account WHERE id IN (0, 1, 2)").Iter()
	history := query("SELECT account, transfer, amount FROM %s.history WHERE account IN (0, 1, 2)").Iter()
	latest := query("SELECT transfer FROM %s.latest WHERE transfer IN (" + strings.Join(ids, ",") + ")").PageSize(0).Iter()
	for balances.Scan(&account, &amount) {
		b.balances[account] = amount
	}
	for history.Scan(&account, &id, &amount) {
		b.sums[account] += amount
		b.entries[id]++
	}
	for latest.Scan(&id) {
		b.latest = append(b.latest, id)
	}
	return b, errors.Join(balances.Close(), history.Close(), latest.Close())
}

func (b *bank) violations() (found []string) {
	if b.balances != b.sums || b.balances[0]+b.balances[1]+b.balances[2] != 0 {
		found = append(found, fmt.Sprintf("balances %v, history %v", b.balances, b.sums))
	}
	if len(b.latest) != min(1, len(b.entries)) {
		found = append(found, fmt.Sprintf("the undeleted rows are %v", b.latest))
	}
	return found
}

// transfer moves the amount id between two accounts, and replaces the row in table latest.
func (b *bank) transfer(id int) (stmts [][]any) {
	for i, amount := range []int{-id, id} {
		account := (id + i) % accounts
		b.balances[account] += amount
		stmts = append(stmts, []any{"UPDATE %s.account SET balance = ? WHERE id = ?", b.balances[account], account},
			[]any{"INSERT INTO %s.history (account, transfer, amount) VALUES (?, ?, ?)", account, id, amount})
	}
	for _, old := range b.latest {
		stmts = append(stmts, []any{"DELETE FROM %s.latest WHERE transfer = ?", old})
	}
	b.latest = []int{id}
	return append(stmts, []any{"INSERT INTO %s.latest (transfer) VALUES (?)", id})
}
