package manual

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// docs/guides/first-leader.md and docs/guides/kafka.md
func TestStandbyLeadsAfterTheLeaderStops(t *testing.T) {
	t.Parallel()
	onBoth(t, lasting, func(t *testing.T, b backend) {
		resource := unique("leader")
		elected := make(chan *ownership.Tenure)
		startReplica := func() (stop func()) {
			own := b.open(t, nil)
			return inBackground(t, func(ctx context.Context) error {
				return ownership.Run(ctx, own, resource, func(ctx context.Context, tenure *ownership.Tenure) error {
					select {
					case elected <- tenure:
					case <-ctx.Done():
					}
					<-ctx.Done()
					return nil
				})
			})
		}
		awaitLeader := func() *ownership.Tenure {
			select {
			case tenure := <-elected:
				return tenure
			case <-patient(t).Done():
				t.Fatal("nobody leads")
				return nil
			}
		}
		stop := startReplica()
		first := awaitLeader()
		startReplica()
		stop()
		second := awaitLeader()
		if second.Owner() == first.Owner() || second.Token() <= first.Token() {
			t.Errorf("%v leads with token %d after %v with %d", second.Owner(), second.Token(), first.Owner(), first.Token())
		}
	})
}

// docs/guides/leader-election.md and docs/guides/sql.md
func TestLockedRequestsLoseNoUpdate(t *testing.T) {
	t.Parallel()
	onBoth(t, lasting, func(t *testing.T, b backend) {
		db := newDatabase(t)
		account := unique("account")
		appendNext := func(ctx context.Context, tenure *ownership.Tenure) error {
			w, err := db.fence.TakeOver(ctx, tenure, account)
			if err != nil {
				return err
			}
			var count int
			if err := db.QueryRowContext(ctx, "SELECT count(*) FROM entries").Scan(&count); err != nil {
				return err
			}
			_, err = w.Write(ctx, insertRow(strconv.Itoa(count+1)))
			return err
		}
		first := b.open(t, nil)
		second := b.open(t, nil)

		held := acquire(t, first, account)
		testutil.Await(t, patience, func() error {
			_, err := ownership.TryWithLock(patient(t), second, account, appendNext)
			if errors.Is(err, ownership.ErrHeld) {
				return nil
			}
			return errors.Join(errors.New("TryWithLock has not found the lock busy"), err)
		})
		testutil.Must(t, held.Release(patient(t)))

		ctx := patient(t)
		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() {
				if _, err := ownership.WithLock(ctx, first, account, patience, appendNext); err != nil {
					t.Error(err)
				}
			})
			requests.Go(func() {
				onAccount := func(ctx context.Context, tenures []*ownership.Tenure) error { return appendNext(ctx, tenures[0]) }
				if _, err := ownership.WithLocks(ctx, second, []string{account, account + "/other"}, patience, onAccount); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Wait()
		wantValues(t, db.values(t), numbers(1, 6)...)
	})
}
