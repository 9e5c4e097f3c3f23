package recoverysweep

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
)

// Each attempt to book an input has its own row, so an input that takes effect twice has two. The amount of an input is its number.
const (
	entryTable = `CREATE TABLE IF NOT EXISTS app.entry (
		account int, input int, attempt bigint, PRIMARY KEY (account, input, attempt))`
	balanceTable = `CREATE TABLE IF NOT EXISTS app.balance (account int PRIMARY KEY, inputs int, total bigint)`

	selectBalance = `SELECT inputs, total FROM app.balance WHERE account = ?`
)

var ledgerTables = []string{"entry", "balance"}

// A balance is the state of an account, which its owner keeps in memory.
type balance struct {
	inputs int
	total  int64
}

func (b balance) plus(input int) balance { return balance{b.inputs + 1, b.total + int64(input)} }

// scanBalance reads the result of selectBalance.
func scanBalance(query interface{ Scan(...any) error }) (balance, error) {
	var b balance
	err := query.Scan(&b.inputs, &b.total)
	if errors.Is(err, gocql.ErrNotFound) {
		return balance{}, nil
	}
	return b, err
}

// A ledger makes the statements of all services, and sees on the servers when they take effect.
type ledger struct {
	attempts atomic.Int64

	mu      sync.Mutex
	written []map[int]time.Time // It has the time of the first write, by account and input.
}

func newLedger(accounts int) *ledger {
	l := &ledger{}
	for range accounts {
		l.written = append(l.written, map[int]time.Time{})
	}
	return l
}

// book returns the statements that store an input and the balance after it.
func (l *ledger) book(account, input int, after balance) []cassandra.Statement {
	return []cassandra.Statement{
		cassandra.CQL(`INSERT INTO entry (account, input, attempt) VALUES (?, ?, ?)`, account, input, l.attempts.Add(1)),
		cassandra.CQL(`UPDATE balance SET inputs = ?, total = ? WHERE account = ?`, after.inputs, after.total, account),
	}
}

// observe notes the entries that an answered request has written.
func (l *ledger) observe(r cqlfake.Request) {
	if r.Err != nil || r.Kind == cqlfake.KindPrepare {
		return
	}
	for _, s := range r.Statements {
		account, hasAccount := boundInt(s, "account")
		input, hasInput := boundInt(s, "input")
		if hasAccount && hasInput {
			l.noteEntry(account, input)
		}
	}
}

func boundInt(s cqlfake.Statement, column string) (value int, found bool) {
	for _, v := range s.Values {
		if v.Name == column && len(v.Bytes) == 4 {
			return int(binary.BigEndian.Uint32(v.Bytes)), true
		}
	}
	return 0, false
}

func (l *ledger) noteEntry(account, input int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, repeated := l.written[account][input]; !repeated {
		l.written[account][input] = time.Now()
	}
}

func (l *ledger) count(account int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.written[account])
}

// outputTimes returns when the entries of an account were first written, in ascending order.
func (l *ledger) outputTimes(account int) []time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.written[account]), time.Time.Compare)
}

// verifyAccount returns an error unless the tables have each of the inputs 1 to n once, and their sum.
func verifyAccount(db *gocql.Session, account, n int) error {
	var want balance
	rows := db.Query(`SELECT input FROM app.entry WHERE account = ?`, account).Prefetch(0).Iter() // A prefetch can stop virtual time.
	var input int
	for rows.Scan(&input) {
		if input != want.inputs+1 {
			return errors.Join(fmt.Errorf("the entry of input %d follows that of input %d", input, want.inputs), rows.Close())
		}
		want = want.plus(input)
	}
	if err := rows.Close(); err != nil {
		return err
	}
	if want.inputs != n {
		return fmt.Errorf("there are %d entries for %d inputs", want.inputs, n)
	}
	got, err := scanBalance(db.Query(selectBalance, account))
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("the balance is %+v, but the entries come to %+v", got, want)
	}
	return nil
}
