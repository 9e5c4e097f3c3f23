package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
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
				if name != "refused" {
					testutil.SkipIfShort(t)
				}
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 1)
					var down atomic.Bool
					w.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
						if down.Load() {
							return fail()
						}
						return w.Net.DialContext(ctx, network, address)
					}
					a := w.start("a")
					x := a.acquire("work/0")
					writer := w.takeOver(a.fence(), x)
					for range 2 { // without and with cached metadata
						down.Store(true)
						a.Link.Cut()
						a.Link.Heal()
						time.AfterFunc(length, func() { down.Store(false) })
						w.wantWrite(writer, fence.Accepted)
						time.Sleep(time.Minute)
						w.wantWrite(writer, fence.Accepted)
					}
					if got := a.Entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
						t.Errorf("the tenure went through %v", got)
					}
				})
			})
		}
	}
}

// The group's coordinator freezes: it takes connections and says nothing. When the brokers
// have another, tenures go on, though nobody has refused a connection.
func TestSilentCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node := w.Cluster.CoordinatorFor(w.cfg.Group)
		port := fmt.Sprint(":", 9001+node)
		var silent kafkatest.Link
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			switch {
			case !strings.HasSuffix(address, port):
				return w.Net.DialContext(ctx, network, address)
			case !silent.IsDead():
				return silent.Dialer(w.Net.DialContext)(ctx, network, address)
			}
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			return here, nil
		}
		seeds := slices.DeleteFunc(slices.Clone(w.Cluster.ListenAddrs()), func(a string) bool { return strings.HasSuffix(a, port) })
		// With a long metadata age, only the refresh after a timeout can find the new coordinator.
		a, err := openWith(w.Ctx(), w.cfg, slotgroup.Role{}, append(w.Opts(dial), kgo.SeedBrokers(seeds...), kgo.MetadataMaxAge(time.Hour))...)
		if err != nil {
			t.Fatal(err)
		}
		x, err := a.Acquire(w.Ctx(), "work/0")
		if err != nil {
			t.Fatal(err)
		}
		work := x.Context()
		silent.Deafen()
		if err := w.Cluster.RemoveNode(node); err != nil { // the others choose another
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if work.Err() != nil {
			t.Errorf("%v", context.Cause(work))
		}
		_ = x.Release(w.Ctx())
		_ = a.Close(w.Ctx())
	})
}

// The client forgets what it has when a request of its own has failed as often as the
// application's options allow. Deadlines say how long tenures go on, and nothing else.
func TestFewRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var l kafkatest.Link
		a, err := openWith(w.Ctx(), w.cfg, slotgroup.Role{}, append(w.Opts(l.Dialer(w.Net.DialContext)), kgo.RequestRetries(0))...)
		if err != nil {
			t.Fatal(err)
		}
		x, err := a.Acquire(w.Ctx(), "work/0")
		if err != nil {
			t.Fatal(err)
		}
		work := x.Context()
		l.Cut()
		time.Sleep(5 * time.Second)
		l.Heal()
		time.Sleep(time.Minute)
		if work.Err() != nil {
			t.Errorf("%v", context.Cause(work))
		}
		_ = x.Release(w.Ctx())
		_ = a.Close(w.Ctx())
	})
}
