//go:build linux

package state_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	orderTimeout = 1500 * time.Millisecond
	orderSpacing = 3 * time.Millisecond
)

// shop is the client of the order service. The fleet's credits are the orders, and its debits the payments.
type shop struct {
	*fleet
	http        *http.Client
	seed        uint64
	frozenReads int // Those that a frozen member has answered after its thaw.

	// Only the sender uses these.
	random  *rand.Rand
	planned []*kgo.Record

	mu          sync.Mutex
	orders      map[string]*orderHistory
	outputs     []*kgo.Record // As seen.
	failedReads int
}

func newShop(f *fleet) *shop {
	f.spec.Orders = true
	s := &shop{fleet: f, seed: testutil.Seed(f.t, 1), orders: map[string]*orderHistory{}}
	s.random = rand.New(rand.NewPCG(s.seed, 0))
	s.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
	f.t.Cleanup(s.http.CloseIdleConnections)
	return s
}

// plan adds an order. Of five orders, three are paid in time, one late and one never.
func (s *shop) plan(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at = at.Truncate(time.Millisecond)
	key := fmt.Append(nil, "order-", len(s.orders))
	h := &orderHistory{sent: time.Now(), deadline: at.Add(orderTimeout)}
	s.orders[string(key)] = h
	s.planned = append(s.planned, &kgo.Record{Topic: s.credits(), Key: key, Value: fmt.Append(nil, "order ", h.deadline.UnixMilli()), Timestamp: at})
	if s.random.IntN(5) > 0 {
		delay := time.Duration(s.random.Int64N(int64(orderTimeout * 4 / 3)))
		h.paid = at.Add(delay).Truncate(time.Millisecond)
		s.planned = append(s.planned, &kgo.Record{Topic: s.debits(), Key: key, Value: []byte("payment"), Timestamp: h.paid})
	}
}

// sendDue sends the planned records up to a time, in the order of their timestamps.
func (s *shop) sendDue(now time.Time) (sent []*kgo.Record) {
	slices.SortStableFunc(s.planned, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	for len(s.planned) > 0 && s.planned[0].Timestamp.Before(now) {
		sent = append(sent, s.planned[0])
		s.planned = s.planned[1:]
	}
	if err := s.client.ProduceSync(s.t.Context(), sent...).FirstErr(); err != nil && s.t.Context().Err() == nil {
		s.t.Errorf("sending orders: %v", err)
	}
	return sent
}

// sendBacklog must be called before the first member starts.
func (s *shop) sendBacklog(orders int) {
	at := time.Now().Add(-24 * time.Hour)
	for range orders {
		at = at.Add(orderSpacing)
		s.plan(at)
	}
	s.sendDue(time.Now())
}

// sendLive sends orders until ctx ends, and then their remaining payments.
func (s *shop) sendLive(ctx context.Context) {
	for next := time.Now(); ctx.Err() == nil || len(s.planned) > 0; time.Sleep(50 * time.Millisecond) {
		now := time.Now()
		for ; ctx.Err() == nil && next.Before(now); next = next.Add(orderSpacing) {
			s.plan(next)
		}
		s.noteArrivals(s.sendDue(now))
	}
}

func (s *shop) noteArrivals(records []*kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		if r.Topic == s.debits() {
			s.orders[string(r.Key)].arrived = time.Now()
		}
	}
}

// followOutput notes when the client sees each output.
func (s *shop) followOutput(ctx context.Context, consumer *kgo.Client) {
	for ctx.Err() == nil {
		s.noteOutputs(consumer.PollFetches(ctx).Records())
	}
}

func (s *shop) noteOutputs(records []*kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		h := s.orders[string(r.Key)]
		if h == nil {
			s.t.Errorf("the output %q is for the unknown order %q", r.Value, r.Key)
			continue
		}
		h.outputs = append(h.outputs, seenOutput{string(r.Value), time.Now()})
		s.outputs = append(s.outputs, r)
	}
}

func (s *shop) seenOutputs() []*kgo.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outputs
}

func (s *shop) orderCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.orders)
}

// readSteadily asks random members about orders that have just changed, or are about to. No read waits for another, so a partition
// without an owner does not stop the reads of the others.
func (s *shop) readSteadily(ctx context.Context) {
	random := rand.New(rand.NewPCG(s.seed, 1))
	var reads sync.WaitGroup
	defer reads.Wait()
	for retry.Sleep(ctx, 4*time.Millisecond) == nil {
		var addresses []string
		for _, address := range s.servers.Range {
			addresses = append(addresses, address.(string))
		}
		outputs := s.seenOutputs()
		if len(addresses) == 0 || len(outputs) == 0 {
			continue
		}
		address := addresses[random.IntN(len(addresses))]
		age := 1 + random.IntN(min(len(outputs), 50))
		key := string(outputs[len(outputs)-age].Key)
		if random.IntN(3) == 0 {
			key = fmt.Sprint("order-", s.orderCount()-age)
		}
		reads.Go(func() { s.readOrder(ctx, address, key, 2*time.Second) })
	}
}

// readOrder adds an answer to the order's history. A failed read has no effect, so the history does not need it.
func (s *shop) readOrder(ctx context.Context, address, key string, limit time.Duration) (answered bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	status, body, err := s.get(ctx, "http://"+address+"/"+key)
	ended := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil, status == http.StatusBadGateway, status == http.StatusServiceUnavailable, status == http.StatusGatewayTimeout:
		s.failedReads++
		return false
	case status != http.StatusOK:
		s.t.Errorf("reading %s at %s: status %d", key, address, status)
		return false
	}
	h := s.orders[key]
	h.reads = append(h.reads, answeredRead{string(body), began, ended})
	return true
}

func (s *shop) get(ctx context.Context, url string) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, nil, err
	}
	response, err := s.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}
