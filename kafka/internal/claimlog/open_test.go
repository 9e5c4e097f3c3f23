package claimlog

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// delayProduces delays the brokers' next Produce requests, each by one of the durations.
func delayProduces(brokers *kfake.Cluster, delays ...time.Duration) {
	var count atomic.Int64
	brokers.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if i := int(count.Add(1)) - 1; i < len(delays) {
			brokers.SleepControl(func() { time.Sleep(delays[i]) })
		}
		return nil, nil, false
	})
}

// Two processes read an empty log. The base of the second arrives after the first has claimed a slot.
func TestLateFirstBaseEndsTenuresOnlyForAHigherKnownToken(t *testing.T) {
	for name, c := range map[string]struct {
		known  ownership.Token
		raised bool
	}{
		"no known token":     {0, false},
		"a low known token":  {500, false},
		"a high known token": {4e15, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				brokers, opts := claimsTopic(t)
				delayProduces(brokers, 500*time.Millisecond, time.Second)
				var raised atomic.Bool
				var opening sync.WaitGroup
				opening.Go(func() {
					time.Sleep(100 * time.Millisecond)
					second, err := Open(testContext(t), testConfig(c.known, opts))
					if err != nil {
						t.Error(err)
						return
					}
					second.Close()
				})

				cfg := testConfig(0, opts)
				cfg.OnChange = func(change Change) { raised.CompareAndSwap(false, change.Raised) }
				first, err := Open(testContext(t), cfg)
				testutil.Must(t, err)
				defer first.Close()
				before := claimOne(t, first, "a")
				opening.Wait()

				if after := claimOne(t, first, "b"); after < before+1000 {
					t.Fatalf("token %d follows %d, so the second base did not arrive between the claims", after, before)
				}
				if raised.Load() != c.raised {
					t.Errorf("the second base made earlier tokens obsolete: %t, want %t", raised.Load(), c.raised)
				}
			})
		})
	}
}

func TestBaseWithARandomNonceEndsTenures(t *testing.T) {
	state := newLogState(topicA)
	key, value := Record{Kind: kindBase, topic: topicA, Base: 1000, nonce: baseNonce(0)}.encode()
	_, err := state.apply(position{0, 0}, key, value)
	testutil.Must(t, err)

	const randomNonce = "3f1c9a7e5b2d4c6f8a0e1d3b5c7f9a2e"
	key, value = Record{Kind: kindBase, topic: topicA, Base: 2000, nonce: randomNonce}.encode()
	change, err := state.apply(position{0, 1}, key, value)
	testutil.Must(t, err)
	if !change.Raised {
		t.Error("the base left earlier tokens valid")
	}
}
