package cassandra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

// hurried gives a write a deadline.
func hurried(write guardtest.Write) guardtest.Write {
	return func(ctx context.Context) (fence.Verdict, error) {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		return write(ctx)
	}
}

func TestWritesUseTheRequestsGuard(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		write := func(ctx context.Context) (fence.Verdict, error) { return s.w.Write(ctx, put(1, "v")) }
		guardtest.Refused(s, write)
		guardtest.Refused(s, func(ctx context.Context) (fence.Verdict, error) { return s.w.Do(ctx, Operation{ID: "id"}) })
		s.fail(cqlfake.Fault{AnswerDelay: time.Second})
		guardtest.Settles(s, hurried(write), s.w.Settle)

		s.takeOver(1)
		guardtest.Discards(s, write) // ErrRival
		s.w = s.takeOver(1)
		s.takeOver(2)
		guardtest.Discards(s, write) // Stale
		s.w = s.takeOver(2)
		execute(s.T, s.session, "TRUNCATE app.shelf")
		guardtest.Discards(s, write) // ErrFenceGone
	})
}

func TestJournalWritesUseTheRequestsGuard(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		write := func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, setIn("b", 1)) }
		guardtest.Refused(s, write)
		guardtest.Refused(s, func(ctx context.Context) (fence.Verdict, error) { return w.WriteCheckpoint(ctx, "1") })
		s.delayCommit()
		guardtest.Settles(s, hurried(write), w.Settle)
		s.delayApply()
		guardtest.Settles(s, hurried(write), w.Settle)
	})
}

// delayCommit makes a write Unknown if its caller leaves within a second.
func (s journalFixture) delayCommit() {
	s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindBatch, If: cqlfake.Request.Conditional, AnswerDelay: time.Second})
}

// delayApply makes a write Accepted with ErrNotVisible if its caller leaves within a second.
func (s journalFixture) delayApply() { s.failApply(cqlfake.Fault{Delay: time.Second}) }

// account is an event-sourced state. Each event is a row of table b, whose key is its sequence number.
type account struct {
	writer *JournalWriter
	lock   chan struct{} // A mutex would stop the virtual time.
	events int
}

func (a *account) append(ctx context.Context, event int) (fence.Verdict, error) {
	a.lock <- struct{}{}
	defer func() { <-a.lock }()
	insert := CQL("UPDATE b SET v = ? WHERE k = ?", event, fmt.Sprint(a.events))
	v, err := a.writer.Do(ctx, Operation{ID: fmt.Sprint(event), Statements: []Statement{insert}})
	if v == fence.Accepted && err == nil {
		a.events++
	}
	return v, err
}

func (s journalFixture) storedEvents(ctx context.Context) (events []int, err error) {
	rows := s.session.Query("SELECT v FROM app.b").WithContext(ctx).Iter()
	for event := 0; rows.Scan(&event); {
		events = append(events, event)
	}
	slices.Sort(events)
	return events, rows.Close()
}

func (s journalFixture) joinAccounts() *shard.Stateful[*account] {
	backend, err := memory.Shards(memory.NewStore(memory.StoreOptions{}), "a")
	testutil.Must(s, err)
	m, err := shard.JoinStateful(s.Context(), backend, shard.Config{Name: "accounts", Size: 1}, shard.Lifecycle[*account]{
		Load: func(ctx context.Context, _ int, t *ownership.Tenure) (*account, error) {
			w, err := s.j.TakeOver(ctx, t, t.Resource())
			if err != nil {
				return nil, err
			}
			events, err := s.storedEvents(ctx)
			return &account{writer: w, lock: make(chan struct{}, 1), events: len(events)}, err
		},
	})
	testutil.Must(s, err)
	s.Cleanup(func() { _ = m.Close(context.Background()) })
	testutil.Must(s, m.Do(s.Context(), 0, func(context.Context, *account) error { return nil }))
	return m
}

// The first client hangs up during its write, and sends its event again later. A second client sends another event, during
// or after the first request.
func TestHangUpLosesNoEvent(t *testing.T) {
	faults := map[string]func(journalFixture){"Unknown": journalFixture.delayCommit, "NotVisible": journalFixture.delayApply}
	programs := map[string]func(fence.Verdict, error) error{
		"ErrReload": func(v fence.Verdict, err error) error {
			if v == fence.Unknown {
				return fmt.Errorf("%w: %w", shard.ErrReload, err)
			}
			return err
		},
		"OwnError": func(_ fence.Verdict, err error) error {
			if err != nil {
				return errors.New("failed")
			}
			return nil
		},
	}
	for _, method := range []string{"Do", "DoKey"} {
		for faultName, fault := range faults {
			for programName, program := range programs {
				for name, secondAfter := range map[string]time.Duration{"Concurrent": time.Millisecond, "Sequential": 5 * time.Second} {
					t.Run(fmt.Sprint(method, "/", faultName, "/", programName, "/", name), func(t *testing.T) {
						withJournal(t, func(s journalFixture) { testHangUp(s, method, fault, program, secondAfter) })
					})
				}
			}
		}
	}
}

func testHangUp(s journalFixture, method string, fault func(journalFixture), program func(fence.Verdict, error) error, secondAfter time.Duration) {
	m := s.joinAccounts()
	send := func(ctx context.Context, event int) error {
		request := func(ctx context.Context, a *account) error {
			v, err := a.append(ctx, event)
			time.Sleep(time.Millisecond) // The next request gets the lock before this one returns.
			return program(v, err)
		}
		if method == "DoKey" {
			return m.DoKey(ctx, "alice", request)
		}
		return m.Do(ctx, 0, request)
	}
	deliver := func(event int) {
		if send(s.Context(), event) == nil {
			return
		}
		if err := send(s.Context(), event); err != nil {
			s.Errorf("the second attempt at event %d: %v", event, err)
		}
	}
	fault(s)
	var second sync.WaitGroup
	second.Go(func() {
		time.Sleep(secondAfter)
		deliver(2)
	})
	ctx, hangUp := context.WithCancel(s.Context())
	time.AfterFunc(500*time.Millisecond, hangUp)
	if err := send(ctx, 1); (err == nil) != (method == "DoKey") {
		s.Errorf("the first request returned %v", err)
	}
	second.Wait()
	deliver(1)
	deliver(3)
	if events, err := s.storedEvents(s.Context()); err != nil || !slices.Equal(events, []int{1, 2, 3}) {
		s.Errorf("the stored events are %v (%v), want 1, 2 and 3", events, err)
	}
}

// The write ends at a deadline of the function's own, and under a context that the guard cannot see.
func TestDoKeyLosesNoEventAfterATimeout(t *testing.T) {
	for name, fault := range map[string]func(journalFixture){"Unknown": journalFixture.delayCommit, "NotVisible": journalFixture.delayApply} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				m := s.joinAccounts()
				fault(s)
				var clients sync.WaitGroup
				for _, event := range []int{1, 2} {
					clients.Go(func() {
						err := m.DoKey(s.Context(), "alice", func(_ context.Context, a *account) error {
							_, err := a.append(s.timeout(time.Duration(event*event)*500*time.Millisecond), event)
							return err
						})
						if (err == nil) != (event == 2) {
							s.Errorf("event %d: %v", event, err)
						}
					})
					time.Sleep(time.Millisecond)
				}
				clients.Wait()
				if events, err := s.storedEvents(s.Context()); err != nil || !slices.Equal(events, []int{1, 2}) {
					s.Errorf("the stored events are %v (%v), want 1 and 2", events, err)
				}
			})
		})
	}
}
