package orders

import (
	"context"
	"errors"
	"log"
	"net/http"
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Work is your code. Each method writes through a fence, under the tenure that it gets.
type Work interface {
	Ship(ctx context.Context, t *ownership.Tenure, order string) error      // once for each request
	Relay(ctx context.Context, t *ownership.Tenure) error                   // until ctx ends
	Invoice(ctx context.Context, t *ownership.Tenure, tick time.Time) error // once for each tick
	Expire(ctx context.Context, shard int, t *ownership.Tenure) error       // until ctx ends
}

// Service is one replica.
type Service struct {
	Own    ownership.Ownership
	Shards shard.Backend
	Work   Work
}

// ServeHTTP ships an order under its lock.
func (s Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	order := r.FormValue("order")
	if order == "" || ownership.CheckResource("order/"+order) != nil { // A name has at most 512 bytes of UTF-8.
		http.Error(w, "the order id is invalid", http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second) // Less than the time for the shutdown.
	defer cancel()
	result, err := ownership.WithLock(ctx, s.Own, "order/"+order, 2*time.Second, func(ctx context.Context, t *ownership.Tenure) error {
		return s.Work.Ship(ctx, t, order)
	})
	switch {
	case err == nil:
		w.WriteHeader(http.StatusOK)
	case result != ownership.NotRun:
		log.Printf("shipping %q: %v: %v", order, result, err)
		http.Error(w, "the order may have been shipped; repeat the request", http.StatusInternalServerError)
	case errors.Is(err, ownership.ErrHeld):
		http.Error(w, "the order is busy", http.StatusConflict)
	default:
		log.Printf("locking %q: %v", order, err)
		http.Error(w, "the order was not changed", http.StatusServiceUnavailable)
	}
}

// Run works until ctx ends or the leader or the job fails, and then shuts down. stopRequests is the Shutdown of the HTTP server.
func (s Service) Run(ctx context.Context, stopRequests func(context.Context) error) error {
	member, err := shard.Join(ctx, s.Shards, shard.Config{Name: "carts", Size: 16}, s.Work.Expire)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	job := schedule.Job{Name: "invoices", Schedule: schedule.Every(time.Minute), Run: s.Work.Invoice, ShutdownGrace: 10 * time.Second}
	var running sync.WaitGroup
	running.Go(func() { stop(ownership.Run(ctx, s.Own, "relay", s.Work.Relay)) })
	running.Go(func() { stop(schedule.Run(ctx, s.Own, job)) })

	<-ctx.Done() // The leader hands over, and the job finishes its tick.
	limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	err = errors.Join(member.Drain(limit), stopRequests(limit), member.Close(limit))
	running.Wait()
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return errors.Join(cause, err)
	}
	return err
}
