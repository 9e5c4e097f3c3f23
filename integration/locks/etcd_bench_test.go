//go:build linux && etcd

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// BenchmarkBesideEtcd compares a contended lock with etcd's mutex: 16 clients hold it for 20 ms and ask again at once.
// Each iteration is one round on etcd and one on Tenure. It reports medians, and the worst spread of turns in a round.
// On Cassandra, a third round measures the floor; see floorLocker.
//
//	TENURE_TEST_ETCD=host:2379,host:2379,host:2379 go test -tags etcd ./locks -run '^$' -bench BenchmarkBesideEtcd/kafka -benchtime 5x
func BenchmarkBesideEtcd(b *testing.B) {
	needEtcd(b)
	for _, kind := range backends {
		b.Run(kind.name, func(b *testing.B) { compareWithEtcd(b, kind.start(b)) })
	}
}

func compareWithEtcd(b *testing.B, servers backend) {
	const turns = 8 * benchClients
	var ours, theirs []locker
	for i := range benchClients {
		own, stop, err := servers.open(b.Context(), fmt.Sprint("client-", i))
		testutil.Must(b, err)
		b.Cleanup(stop)
		ours = append(ours, lockerOf(own))
		theirs = append(theirs, etcdLocker(b))
	}
	for range 2 { // warm up
		playRound(b, theirs, turns, nil)
		playRound(b, ours, turns, nil)
	}

	var bare []locker
	if servers.Nodes != nil {
		bare = []locker{floorLocker(b, servers)}
	}
	var ourRounds, theirRounds, bareRounds []round
	for b.Loop() {
		theirRounds = append(theirRounds, playRound(b, theirs, turns, nil))
		ourRounds = append(ourRounds, playRound(b, ours, turns, nil))
		if bare != nil {
			bareRounds = append(bareRounds, playRound(b, bare, turns, nil))
		}
	}
	tenure := summarize(ourRounds)
	etcd := summarize(theirRounds)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(tenure.rate, "grants/s")
	b.ReportMetric(etcd.rate, "etcd-grants/s")
	b.ReportMetric(tenure.rate/etcd.rate, "grants/etcd")
	b.ReportMetric(float64(tenure.spread), "turn-spread")
	b.ReportMetric(float64(etcd.spread), "etcd-turn-spread")
	b.ReportMetric(tenure.handoverMS, "handover-ms")
	b.ReportMetric(etcd.handoverMS, "etcd-handover-ms")
	b.ReportMetric(tenure.handoverMS/etcd.handoverMS, "handover/etcd")
	if bare != nil {
		floor := summarize(bareRounds)
		b.ReportMetric(floor.rate, "floor-grants/s")
		b.ReportMetric(tenure.rate/floor.rate, "grants/floor")
		b.ReportMetric(floor.handoverMS, "floor-handover-ms")
	}
}

func init() {
	etcd := lockSystem{name: "etcd", writes: []string{alone, "txn"}, prepare: prepareEtcd, open: openEtcd}
	lockSystems = append([]lockSystem{etcd}, lockSystems...)
}

func prepareEtcd(b *testing.B, _ string) lockerSpec {
	needEtcd(b)
	return lockerSpec{}
}

// openEtcd uses etcd's mutex. Its write is a transaction that requires the mutex's key.
func openEtcd(_ context.Context, spec lockerSpec, requests *requestTexts) (cycle, func()) {
	session, err := newEtcdSession()
	exitOn(err)
	client := session.Client()
	client.KV = countedKV{client.KV, requests}
	return func(ctx context.Context, name string) error {
		mutex := concurrency.NewMutex(session, "locks/"+name)
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		if spec.Write == alone {
			return mutex.Unlock(ctx)
		}
		res, err := client.Txn(ctx).If(mutex.IsOwner()).Then(clientv3.OpPut("orders/"+name, "100")).Commit()
		if err == nil && !res.Succeeded {
			err = errors.New("etcd refused the write")
		}
		return errors.Join(err, mutex.Unlock(ctx))
	}, func() { closeEtcdSession(session) }
}

// countedKV counts the requests of a mutex, other than its watches.
type countedKV struct {
	clientv3.KV
	requests *requestTexts
}

func (kv countedKV) Txn(ctx context.Context) clientv3.Txn {
	kv.requests.add("Txn")
	return kv.KV.Txn(ctx)
}

func (kv countedKV) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	kv.requests.add("Get")
	return kv.KV.Get(ctx, key, opts...)
}

func (kv countedKV) Delete(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.DeleteResponse, error) {
	kv.requests.add("Delete")
	return kv.KV.Delete(ctx, key, opts...)
}

func needEtcd(b *testing.B) {
	if os.Getenv("TENURE_TEST_ETCD") == "" {
		b.Skip("left out: set TENURE_TEST_ETCD to the endpoints of a three-member etcd cluster")
	}
}

// newEtcdSession returns the session of a client with its own connections.
func newEtcdSession() (*concurrency.Session, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("TENURE_TEST_ETCD"), ",")})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(client)
	if err != nil {
		_ = client.Close()
	}
	return session, err
}

func closeEtcdSession(session *concurrency.Session) {
	_ = session.Close()
	_ = session.Client().Close()
}

func etcdLocker(b *testing.B) locker {
	session, err := newEtcdSession()
	testutil.Must(b, err)
	b.Cleanup(func() { closeEtcdSession(session) })
	return func(ctx context.Context, name string) (func(context.Context) error, error) {
		mutex := concurrency.NewMutex(session, name)
		return mutex.Unlock, mutex.Lock(ctx)
	}
}
