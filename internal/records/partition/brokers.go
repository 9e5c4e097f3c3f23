package partition

import (
	"cmp"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/supervise"
)

// AwaitBrokers runs a step that waits only for Kafka. Slow brokers are no fault of the work or of its database, so neither the
// step's duration nor its timeout moves the partition.
func (l *Loop) AwaitBrokers(step func() error) error {
	l.brokerWaits.running.Add(1)
	defer l.brokerWaits.end()
	err := step()
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return supervise.SlowBackend(err)
	}
	return err
}

// brokerWaits has the calls of AwaitBrokers.
type brokerWaits struct {
	running atomic.Int32
	ended   atomic.Pointer[time.Time]
}

func (w *brokerWaits) end() {
	w.ended.Store(new(time.Now()))
	w.running.Add(-1)
}

// last returns when the partition last waited for the brokers.
func (w *brokerWaits) last() time.Time {
	if w.running.Load() > 0 {
		return time.Now()
	}
	return *cmp.Or(w.ended.Load(), &time.Time{})
}
