package txn

import "time"

const (
	// largeBytes is the size from which a transaction shows a backlog.
	largeBytes = 1 << 20
	// efficientBytes is the size from which the records cost the brokers more than their transaction.
	efficientBytes = 8 << 20
	// maxSharedLinger keeps a blocked transaction from delaying the others for long.
	maxSharedLinger = 500 * time.Millisecond
)

// lingerBehind decides how long the next transaction waits for parts. The caller calls ended when the calls have been sent.
//
// A small transaction delays no other, which keeps the latency of a live stream low. A large one shows a backlog, under which a
// small transaction beside it would double the brokers' work. So the next one waits until the large one's partitions have
// submitted their next batches, unless it is efficient without them.
func (s *sharedQueue) lingerBehind(calls []*sharedCall) (ended func()) {
	began := time.Now()
	bytes := 0
	for _, c := range calls {
		bytes += c.Bytes
	}
	isLarge := bytes >= largeBytes
	s.mu.Lock()
	defer s.mu.Unlock()
	if isLarge {
		s.large++
		s.queue.Linger(maxSharedParts, min(s.maxBytes(), efficientBytes), maxSharedLinger)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if isLarge {
			s.large--
		}
		switch latency := time.Since(began); {
		case s.large > 0:
		case isLarge:
			s.queue.Linger(len(calls), min(s.maxBytes(), efficientBytes), min(latency/4, maxSharedLinger))
		default:
			s.queue.RecordBatch(len(calls), latency)
		}
	}
}
