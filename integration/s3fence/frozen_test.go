//go:build linux

package s3fence_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/s3fence"
)

// backend grants the tenures.
type backend struct {
	Kind  string
	Hosts []string
	Name  string // Of the keyspace or group.
}

// open creates the schema or topic if it is missing.
func (b backend) open(ctx context.Context, owner string) (_ ownership.Ownership, disconnect func(), _ error) {
	timing := ownership.Timing{TTL: 7 * time.Second}
	if b.Kind == "kafka" {
		cfg := kafka.Config{Group: b.Name, Owner: owner, Timing: timing, Replicas: len(b.Hosts), AllowSingleReplica: true, AllowShortSession: true}
		if err := kafka.CreateClaimsTopic(ctx, cfg, kgo.SeedBrokers(b.Hosts...)); err != nil {
			return nil, nil, err
		}
		own, err := kafka.New(ctx, cfg, kgo.SeedBrokers(b.Hosts...))
		return own, func() {}, err
	}
	cfg := cassandra.Config{Keyspace: b.Name, Owner: owner, Timing: timing, Replication: map[string]int{"datacenter1": len(b.Hosts)}, AllowSingleReplica: true}
	db, err := cassandra.Connect(ctx, gocql.NewCluster(b.Hosts...), cfg)
	if err != nil {
		return nil, nil, err
	}
	if err := cassandra.CreateSchema(ctx, db, cfg); err != nil {
		db.Close()
		return nil, nil, err
	}
	own, err := cassandra.New(ctx, db, cfg)
	if err != nil {
		db.Close()
	}
	return own, db.Close, err
}

// A compactor is frozen until its lease has expired. A second owner then adds records and compacts, and the first one resumes.
func TestFrozenOwner(t *testing.T) {
	t.Parallel()
	endpoint := sharedEndpoint(t)
	unique := "s3_" + strings.ToLower(rand.Text()[:8])
	backends := []backend{
		{"cassandra", cluster.Cassandra{}.ForTest(t).Addresses(), unique},
		{"kafka", cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses(), unique},
	}
	for _, b := range backends {
		var second ownership.Ownership
		var disconnect func()
		testutil.Await(t, patience, func() (err error) {
			second, disconnect, err = b.open(t.Context(), "second")
			return err
		})
		t.Cleanup(disconnect)
		t.Cleanup(func() { second.Close(context.Background()) })
		run := func(label string, spec compactorSpec) {
			spec.Backend = b
			spec.Resource = label
			spec.Endpoint = endpoint
			spec.Prefix = rand.Text() + "/"
			t.Run(b.Kind+"/"+label, func(t *testing.T) {
				t.Parallel()
				testFrozenOwner(t, second, spec)
			})
		}
		for point := range freezePoints {
			run("before its "+point, compactorSpec{FreezeAt: point})
		}
		run("unfenced", compactorSpec{FreezeAt: "upload", Unfenced: true})
	}
}

func testFrozenOwner(t *testing.T, second ownership.Ownership, spec compactorSpec) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	result := make(chan string, 1)
	first := child.Start(t, "the first owner", compactorVariable, spec, func(line []byte) { result <- string(line) })
	if !first.Stops(2 * time.Minute) {
		t.Fatal("the first owner did not reach its request")
	}
	var records atomic.Int64
	records.Store(firstRecords)
	stopReading := func() int { return 0 }
	if !spec.Unfenced {
		stopReading = keepReading(t, spec, &records)
		defer stopReading()
	}

	tenure, err := second.Acquire(ctx, spec.Resource)
	testutil.Must(t, err)
	defer tenure.Release(ctx)
	table, err := spec.open(ctx, tenure, direct)
	testutil.Must(t, err)
	add := func() {
		testutil.Must(t, table.add(ctx, int(records.Load())))
		records.Add(1)
	}
	add()
	add()
	testutil.Must(t, table.compact(ctx))
	add()
	first.Thaw()
	var said string
	select {
	case said = <-result:
	case <-ctx.Done():
		t.Fatal("the first owner did not finish")
	}

	if plain, ok := table.(plainTable); ok {
		_, text, err := plain.read(ctx)
		testutil.Must(t, err)
		if checkRecords(text, int(records.Load())) == nil {
			t.Fatal("the control lost nothing, so the test shows nothing")
		}
		testutil.Figure(t, "%d of %d records are left", len(strings.Fields(text)), records.Load())
		return
	}
	if wantStale := spec.FreezeAt == "upload" || spec.FreezeAt == "commit"; wantStale != strings.Contains(said, "refused token") || !wantStale && !strings.Contains(said, "nil") {
		t.Errorf("the first owner ended with %s", said)
	}
	s := &site{TB: t, plain: newClient(spec.Endpoint, cluster.S3Writer, direct), cfg: s3fence.Config{Bucket: bucket, Prefix: spec.Prefix}}
	s.cleanUntil(table.(fencedTable).w, 2)
	text, err := allContent(ctx, s.read())
	testutil.Must(t, errors.Join(err, checkRecords(text, int(records.Load()))))
	testutil.Figure(t, "%d reads found every record once", stopReading())
}

// keepReading checks snapshots until the result is called, which returns their number.
func keepReading(t *testing.T, spec compactorSpec, records *atomic.Int64) func() int {
	ctx, cancel := context.WithCancel(t.Context())
	client := newClient(spec.Endpoint, cluster.S3Reader, direct)
	reads := 0
	var reader sync.WaitGroup
	reader.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			began := time.Now()
			least := int(records.Load())
			snapshot, err := s3fence.Read(ctx, client, s3fence.Config{Bucket: bucket, Prefix: spec.Prefix}, name)
			var text string
			if err == nil {
				text, err = allContent(ctx, snapshot)
			}
			if ctx.Err() != nil || err != nil && time.Since(began) > tableGrace { // A read may be too slow for the short Grace.
				continue
			}
			if err := errors.Join(err, checkRecords(text, least)); err != nil {
				t.Error(err)
				return
			}
			reads++
		}
	})
	return func() int {
		cancel()
		reader.Wait()
		return reads
	}
}

// checkRecords expects the records 0, 1, … once each, and at least so many.
func checkRecords(text string, least int) error {
	var records []int
	for field := range strings.FieldsSeq(text) {
		record, err := strconv.Atoi(field)
		if err != nil {
			return err
		}
		records = append(records, record)
	}
	slices.Sort(records)
	for i := range max(len(records), least) {
		if i >= len(records) || records[i] != i {
			return fmt.Errorf("found the records %v, want at least the first %d, once each", records, least)
		}
	}
	return nil
}
