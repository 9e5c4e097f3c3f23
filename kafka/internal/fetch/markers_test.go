package fetch

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

func TestStartDoesNotWaitForTheLaterTransactionsOfABusyID(t *testing.T) {
	wait := MarkerWait{Limit: time.Hour}
	for i, step := range []struct {
		start int64
		waits bool
	}{{100, true}, {100, true}, {0, true}, {101, false}} {
		err := wait.check(func() ([]txnclient.Transaction, error) {
			return []txnclient.Transaction{{ID: "g/in/0", Start: step.start}}, nil
		})
		if (err != nil) != step.waits {
			t.Errorf("list %d: %v", i, err)
		}
	}
}
