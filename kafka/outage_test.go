package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestShortOutage(t *testing.T) {
	failing := func(err error) func() (net.Conn, error) {
		return func() (net.Conn, error) { return nil, &net.OpError{Op: "dial", Err: err} }
	}
	for name, fail := range map[string]func() (net.Conn, error){
		"refused":     failing(os.NewSyscallError("connect", syscall.ECONNREFUSED)),
		"unreachable": failing(os.NewSyscallError("connect", syscall.EHOSTUNREACH)),
		"DNS":         failing(&net.DNSError{IsNotFound: true}),
		"proxy error": func() (net.Conn, error) { return nil, errors.New("no upstream") },
		"accepted and closed": func() (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				_, _ = server.Read(make([]byte, 4096))
				_ = server.Close()
			}()
			return client, nil
		},
	} {
		for _, length := range []time.Duration{time.Second, 4 * time.Second, 8 * time.Second} {
			t.Run(fmt.Sprint(name, " ", length), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 1)
					var down atomic.Bool
					w.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
						if down.Load() {
							return fail()
						}
						return w.net.DialContext(ctx, network, address)
					}
					a := w.start("a")
					x := a.acquire("work/0")
					writer := w.takeOver(a.fence(), x)
					for range 2 { // without and with cached metadata
						down.Store(true)
						a.line.cut()
						a.line.heal()
						time.AfterFunc(length, func() { down.Store(false) })
						w.wantWrite(writer, fence.Accepted)
						time.Sleep(time.Minute)
						w.wantWrite(writer, fence.Accepted)
					}
					if got := a.entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
						t.Errorf("the tenure went through %v", got)
					}
				})
			})
		}
	}
}

func TestUnappliedWriteIsRetried(t *testing.T) {
	for _, fault := range []kfake.Fault{
		{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas},
		{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TransactionAbortable},
		{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress},
	} {
		eachProtocol(t, func(t *testing.T, s *txnStage) {
			w, _ := s.writer(1)
			fault.Count = -1
			h := s.c.Fault(fault)
			time.AfterFunc(40*time.Second, func() { h.Remove() })
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if v, err := w.Write(ctx, text("impatient")...); v != fence.NotApplied || !errors.Is(err, fault.Err) || !errors.Is(err, ctx.Err()) {
				t.Error(v, err)
			}
			if v, err := w.Write(testContext(t), text("patient")...); v != fence.Accepted {
				t.Error(v, err)
			}
			if got := s.committed("out"); !maps.Equal(got, map[string]int{"patient": 1}) {
				t.Errorf("%v: committed %v", fault.Err, got)
			}
		})
	}
}

// A caller that gives up during an outage is told NotApplied, so its records must not be committed
// with those of the callers that stay.
func TestWithdrawnWrite(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnStage) {
		w, _ := s.writer(1)
		h := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1})
		w.want, w.until = 2, time.Now().Add(time.Second)
		var staying sync.WaitGroup
		staying.Go(func() { _, _ = w.Write(testContext(t), text("stays")...) })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if v, err := w.Write(ctx, text("leaves")...); v != fence.NotApplied {
			t.Error(v, err)
		}
		h.Remove()
		staying.Wait()
		if got := s.committed("out"); !maps.Equal(got, map[string]int{"stays": 1}) {
			t.Errorf("committed %v", got)
		}
	})
}
