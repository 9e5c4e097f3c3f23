//go:build linux

package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// BenchmarkListing times the command and counts its requests, with 2,000 jobs of which 300 are running. Each job has the group and the
// topics that tenure run gives it.
func BenchmarkListing(b *testing.B) {
	const stored, running = 2000, 300
	hosts := cluster.Kafka{Brokers: 1}.ForTest(b).Addresses()
	group := fmt.Sprint("listing", time.Now().UnixMilli())
	opts := []kgo.Opt{kgo.SeedBrokers(hosts...), kgo.DisableClientMetrics()}
	var groups []string
	for i := range stored {
		sum := sha256.Sum256([]byte(jobName(i)))
		groups = append(groups, fmt.Sprintf("%s-run-%s-%x", group, jobName(i), sum[:8]))
	}
	client, err := kgo.NewClient(append(opts, kgo.RequestTimeoutOverhead(time.Minute))...)
	testutil.Must(b, err)
	b.Cleanup(client.Close)
	createJobTopics(b, client, groups)
	stop, err := runJob(b, groups[0], jobName(0), false, opts)
	testutil.Must(b, err)
	stop()
	copyJob(b, client, groups[:stored-running])
	var all sync.WaitGroup
	starting := make(chan struct{}, 25)
	stops := make([]func(), running)
	defer func() {
		for _, stop := range stops {
			all.Go(stop)
		}
		all.Wait()
	}()
	for i := range running {
		starting <- struct{}{}
		all.Go(func() {
			defer func() { <-starting }()
			var err error
			n := stored - running + i
			if stops[i], err = runJob(b, groups[n], jobName(n), true, opts); err != nil {
				b.Error(err)
			}
		})
	}
	all.Wait()
	if b.Failed() {
		return
	}
	for _, c := range []struct {
		args, text string
		want       int
	}{
		{"status jobs", `"state":"completed"`, stored - running},
		{"list", `"resource":"job-`, running},
	} {
		b.Run(c.args, func(b *testing.B) {
			link := newRelay(b, "kafka", hosts)
			tenure := command{"--kafka", link.hosts, "--group", group, "--json"}.with(strings.Fields(c.args)...)
			child.WorkTree.Tenure(b) // Its build must not count.
			for b.Loop() {
				p := tenure.start(b)
				testutil.Must(b, p.result())
				if got := strings.Count(p.output(), c.text); got != c.want || strings.Contains(p.output(), `"unknown"`) {
					b.Fatalf("%d rows have %s, want %d and no crashed job", got, c.text, c.want)
				}
			}
			b.ReportMetric(float64(link.requests.Load())/float64(b.N), "requests/op")
		})
	}
}

func jobName(i int) string { return fmt.Sprintf("job-%04d", i) }

// copyJob gives each group the records of the first, under its own names. That is much quicker than to run each job.
func copyJob(b testing.TB, client *kgo.Client, groups []string) {
	admin := kadm.NewClient(client)
	source := groups[0] + "-claims"
	topics, err := admin.ListTopics(b.Context())
	testutil.Must(b, err)
	ends, err := admin.ListEndOffsets(b.Context(), source)
	testutil.Must(b, err)
	client.AddConsumeTopics(source)
	var records, copies []*kgo.Record
	for int64(len(records)) < ends[source][0].Offset {
		fetches := client.PollFetches(b.Context())
		testutil.Must(b, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	id := func(topic string) string { return fmt.Sprintf("%x", [16]byte(topics[topic].ID)) }
	for i := 1; i < len(groups); i++ {
		topic := groups[i] + "-claims"
		names := strings.NewReplacer(groups[0], groups[i], jobName(0), jobName(i), id(source), id(topic))
		for _, r := range records {
			copied := &kgo.Record{Topic: topic, Key: []byte(names.Replace(string(r.Key)))}
			if r.Value != nil {
				copied.Value = []byte(names.Replace(string(r.Value)))
			}
			copies = append(copies, copied)
		}
	}
	testutil.Must(b, client.ProduceSync(b.Context(), copies...).FirstErr())
}

func createJobTopics(b testing.TB, client *kgo.Client, groups []string) {
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(60_000)
	for chunk := range slices.Chunk(groups, 100) {
		var topics []string
		for _, group := range chunk {
			topics = append(topics, group+"-claims", group+"-slots")
		}
		created, err := admin.CreateTopics(b.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, topics...)
		testutil.Must(b, cmp.Or(err, created.Error()))
		b.Cleanup(func() { _, _ = admin.DeleteTopics(context.Background(), topics...) })
		testutil.Until(b, patience, "the topics have leaders", func() bool {
			ends, err := admin.ListEndOffsets(b.Context(), topics...)
			return err == nil && ends.Error() == nil && len(ends) == len(topics)
		})
	}
}

// runJob records one attempt, as tenure run does. If it keeps running, its lock is held until stop is called.
func runJob(b testing.TB, group, name string, keepRunning bool, opts []kgo.Opt) (stop func(), _ error) {
	ctx := b.Context()
	cfg := kafka.Config{Group: group, Owner: "host", Slots: 1, Replicas: 1, AllowSingleReplica: true, Timing: ownership.Timing{TTL: time.Minute}, Hooks: ownership.Hooks{}}
	own, err := kafka.New(ctx, cfg, opts...)
	for range 3 { // A broker with this many topics can be slow to answer.
		if err != nil {
			own, err = kafka.New(ctx, cfg, opts...)
		}
	}
	if err != nil {
		return func() {}, err
	}
	t, err := own.Acquire(ctx, name)
	stop = func() {
		if t != nil {
			_ = t.Release(ctx)
		}
		_ = own.Close(ctx)
	}
	if err != nil {
		return stop, err
	}
	const day = 24 * time.Hour
	tick := time.Now().Truncate(day)
	job := jobs.Job{Name: name, Next: func(t time.Time) time.Time { return t.Truncate(day).Add(day) }, Seen: jobs.FirstSeen(tick, time.Now())}
	client := jobs.NewClient(job, jobstore.BackendOf(own), quietReporter{}, time.Now)
	_, started, err := client.Begin(ctx, t, func() (jobs.Plan, error) { return client.PlanOnce(tick) })
	if !started || keepRunning {
		return stop, err
	}
	return stop, client.Finish(ctx, jobs.Completed, nil)
}

type quietReporter struct{}

func (quietReporter) Missed(jobs.Run)            {}
func (quietReporter) Incomplete(jobs.Run, error) {}
func (quietReporter) Warn(error)                 {}
