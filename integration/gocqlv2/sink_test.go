package gocqlv2_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// countRecords counts the records of one account. The record's value is stored with the count, and must be ASCII.
func countRecords(ctx context.Context, s *sink.State) (sink.Apply, error) {
	var count int
	err := gocqlv2.Scan(s.Query(ctx, "SELECT v_int FROM plain WHERE p = ? AND c = 0", s.Key...), &count)
	if err != nil && !errors.Is(err, v2.ErrNotFound) {
		return nil, err
	}
	return func(r *kgo.Record) ([]cassandra.Statement, error) {
		count++
		const update = "UPDATE plain SET v_int = ?, v_ascii = ? WHERE p = ? AND c = 0"
		return []cassandra.Statement{gocqlv2.CQL(update, count, sealed(r.Value), s.Key[0])}, nil
	}, nil
}

// Three Go values of one account's key must share one state. The sink must reject only the record with an invalid value.
func TestSink(t *testing.T) {
	f := newFixture(t)
	brokers := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses() // those of the other suites
	seeds := kgo.SeedBrokers(brokers...)
	name := cluster.RunName("gocqlv2")
	group := kafka.Config{Group: name, Topics: []string{name}, Owner: "test", Replicas: len(brokers), AllowSingleReplica: len(brokers) == 1}
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	client, err := kgo.NewClient(seeds, kgo.DefaultProduceTopic(name), kgo.UnknownTopicRetries(-1))
	testutil.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, -1, nil, name)
	testutil.Must(t, err)
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, group, seeds))

	const valid = 30
	account := v2.MustRandomUUID()
	spellings := []any{account, account.String(), strings.ToUpper(account.String())}
	records := []*kgo.Record{kgo.StringRecord("é")}
	for range valid {
		records = append(records, kgo.StringRecord("ok"))
	}
	testutil.Must(t, client.ProduceSync(ctx, records...).FirstErr())

	var rejected atomic.Int64 // a bit for each offset
	done := make(chan error, 1)
	go func() {
		defer stop()
		done <- sink.RunStateful(ctx, sink.Config{
			Kafka:   group,
			Client:  []kgo.Opt{seeds},
			Session: f.session,
			Journal: cassandra.JournalConfig{Keyspace: keyspace, Tables: []string{"plain"}, AllowSingleReplica: f.single},
			Key:     func(r *kgo.Record) []any { return gocqlv2.Values(spellings[int(r.Offset)%len(spellings)]) },
			Reject: func(r *kgo.Record, _ error) ([]cassandra.Statement, error) {
				rejected.Or(1 << r.Offset)
				return nil, nil
			},
		}, countRecords)
	}()
	var count int
	var last string
	for count < valid && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
		err = f.plain.Query(qualify("SELECT v_int, v_ascii FROM ks.plain WHERE p = ? AND c = 0"), account).Scan(&count, &last)
	}
	stop()
	testutil.Must(t, errors.Join(<-done, err))
	if count != valid || last != "sealed:ok" || rejected.Load() != 1 {
		t.Errorf("count %d, value %q, rejected offsets %b", count, last, rejected.Load())
	}
}
