//go:build linux

package cli

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const statusGroups, statusJobs = 50, 2000

// timeStatus requires the best of five complete answers within 5 s, directly and over a slow link. Complete means that want rows have
// the text mark and are known. The servers can have the groups of other tests too.
func timeStatus(t *testing.T, backend string, hosts []string, mark string, want int, flags ...string) {
	child.WorkTree.Tenure(t) // Its build must not count.
	for _, roundTrip := range []time.Duration{0, 50 * time.Millisecond} {
		t.Run(fmt.Sprint("round trip ", roundTrip), func(t *testing.T) {
			addresses := strings.Join(hosts, ",")
			if roundTrip > 0 {
				link := slowlink.New(t, slowlink.Config{RoundTrip: roundTrip})
				addresses = newRelayOver(t, backend, hosts, link.Dialer(new(net.Dialer).DialContext)).hosts
			}
			var times []time.Duration
			for range 5 {
				began := time.Now()
				p := command{"--" + backend, addresses, "status", "--json", "--timeout=1m"}.start(t, flags...)
				_ = p.Wait()
				took := time.Since(began).Round(time.Millisecond)
				known := 0
				for line := range strings.Lines(p.output()) {
					if strings.Contains(line, mark) && !strings.Contains(line, `"health":"unknown"`) {
						known++
					}
				}
				state := p.ProcessState
				t.Logf("%v, with %v of CPU time, %d of %d rows and %v", took, state.UserTime()+state.SystemTime(), known, want, state)
				if known == want {
					times = append(times, took)
				} else {
					t.Log(p.output()[max(0, len(p.output())-600):])
				}
			}
			if len(times) == 0 || slices.Min(times) > 5*time.Second {
				t.Errorf("the complete answers took %v, want at most 5s", times)
			}
		})
	}
}

// Each job has a group and two topics of its own, as under tenure run. That costs more than the jobs of a service.
func TestStatusIsQuickOnKafka(t *testing.T) {
	cluster.FullOnly(t)
	// The command reads every group, and other tests leave up to 100,000 claims on the shared broker.
	hosts := cluster.Kafka{Brokers: 1, Settings: "# Not shared with other tests."}.ForTest(t).Addresses()
	name := fmt.Sprint("status", time.Now().UnixMilli())
	opts := []kgo.Opt{kgo.SeedBrokers(hosts...), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(append(opts, kgo.RequestTimeoutOverhead(time.Minute))...)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	const partitions = 2
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), partitions, 1, nil, name)
	testutil.Must(t, cmp.Or(err, created.Error()))
	for i := range statusGroups {
		cfg := kafka.Config{
			Group: fmt.Sprint(name, "-", i), Topics: []string{name}, Owner: "worker", Replicas: 1, AllowSingleReplica: true,
			Timing: ownership.Timing{TTL: time.Minute}, Hooks: ownership.Hooks{},
		}
		testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), cfg, opts...))
		drop := func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil }
		w, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: cfg, Handle: drop}, opts...)
		testutil.Must(t, err)
		t.Cleanup(func() { _ = w.Close(context.Background()) })
	}
	var runs []string
	for i := range statusJobs {
		runs = append(runs, kafkaname.Run(name, jobName(i)))
	}
	createJobTopics(t, client, runs)
	stop, err := runJob(t, runs[0], jobName(0), false, opts)
	stop()
	testutil.Must(t, err)
	copyJob(t, client, runs)
	timeStatus(t, "kafka", hosts, `"group":"`+name, statusJobs+statusGroups*(1+partitions))
}

// Every tenth job is recorded as running but has no holder, which costs the most reads.
func TestStatusIsQuickOnCassandra(t *testing.T) {
	cluster.FullOnly(t)
	hosts := cluster.Cassandra{Nodes: 1}.ForTest(t).Addresses()
	cfg := cassandra.Config{Keyspace: fmt.Sprint("status", time.Now().UnixMilli()), AllowSingleReplica: true}
	tenure := command{"--cassandra", strings.Join(hosts, ","), "--keyspace", cfg.Keyspace, "--allow-single-replica"}
	testutil.Must(t, tenure.start(t, "schema", "apply", "--journal").result())
	testutil.Must(t, tenure.start(t, "run", "--once-per=24h", "model", "--", "true").result())
	tenure.start(t, "status").want(0, "No problems found")
	db, err := cassandra.Connect(t.Context(), gocql.NewCluster(hosts...), cfg)
	testutil.Must(t, err)
	defer db.Close()
	table := cfg.Keyspace + "." + cqlname.JobTable
	var model jobstore.Entry
	testutil.Must(t, db.Query("SELECT revision, state FROM "+table).Scan(&model.Revision, &model.Value))
	for i := range statusJobs {
		state := model.Value
		if i%10 == 0 {
			state = strings.Replace(state, "completed", "running", 1)
		}
		testutil.Must(t, db.Query("INSERT INTO "+table+" (name, revision, state) VALUES (?, ?, ?)", jobName(i), model.Revision, state).Exec())
	}
	timeStatus(t, "cassandra", hosts, `"name":"job-`, statusJobs, "--keyspace", cfg.Keyspace)
}

// silentHook is a hook that ignores every report.
type silentHook struct{}

func (silentHook) OnTrouble(ownership.TroubleEvent) {}

func TestStatusNamesTheLeader(t *testing.T) {
	f := sharedFixture(t)
	queueCommand, queueGroup := onBrokers(t)
	queueCommand = queueCommand.with("--group", queueGroup)
	testutil.Must(t, queueCommand.start(t, "schema", "apply").result())
	queueConfig := f.kafka("web-1", silentHook{})
	queueConfig.Group = queueGroup
	for name, service := range map[string]struct {
		tenure command
		open   func(context.Context) (ownership.Ownership, error)
		// stopped is the exit status without a process. Slots without a member are a problem.
		stopped int
	}{
		"cassandra": {f.commands["cassandra"], func(ctx context.Context) (ownership.Ownership, error) {
			return f.open(ctx, "cassandra", "web-1", silentHook{})
		}, 3},
		"slots": {f.commands["kafka"], func(ctx context.Context) (ownership.Ownership, error) {
			return f.open(ctx, "kafka", "web-1", silentHook{})
		}, 1},
		"queue": {queueCommand, func(ctx context.Context) (ownership.Ownership, error) { return kafka.New(ctx, queueConfig, f.opts...) }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own, err := service.open(t.Context())
			testutil.Must(t, err)
			defer own.Close(context.Background())
			var tenures []*ownership.Tenure
			for i := range 11 {
				order, err := own.Acquire(t.Context(), fmt.Sprint("order-", i))
				testutil.Must(t, err)
				tenures = append(tenures, order)
			}
			leader, err := own.Acquire(t.Context(), "the-leader")
			testutil.Must(t, err)
			if name == "cassandra" {
				f.createLedger(t)
				journal, err := cassandra.NewJournal(t.Context(), f.db, f.cassandra("", nil).JournalConfig("ledger"))
				testutil.Must(t, err)
				_, err = journal.TakeOver(t.Context(), leader, leader.Resource())
				testutil.Must(t, err)
			}

			status := service.tenure.start(t, "status", "--timeout=1m")
			status.want(0, "the-leader  web-1")
			_, listCommand, found := strings.Cut(status.output(), "Locks not shown: 2. List all with: tenure ")
			if !found {
				t.Fatalf("the status has no command:\n%s", status.output())
			}
			listCommand, _, _ = strings.Cut(listCommand, "\n")
			binary := child.WorkTree.Tenure(t)
			start(t, "sh", "-c", `"$0" `+listCommand, binary).want(0, "order-10")

			for _, tenure := range append(tenures, leader) {
				testutil.Must(t, tenure.Release(t.Context()))
			}
			testutil.Must(t, own.Close(t.Context()))
			service.tenure.start(t, "status", "--timeout=1m").want(service.stopped, "")
		})
	}
}

func TestStatusTellsAForeignTopicFromAnUnreadableOneOfOurs(t *testing.T) {
	root := securedFixture(t)
	root.createRestrictedUser(t)
	foreign := root.name + "-insurance"
	root.createTopics(t, kafkaname.Claims(foreign))
	testutil.Must(t, root.client.ProduceSync(t.Context(), &kgo.Record{Topic: kafkaname.Claims(foreign), Value: []byte("a")}).FirstErr())
	consumer, err := kgo.NewClient(append(slices.Clone(root.opts), kgo.ConsumerGroup(foreign), kgo.ConsumeTopics(kafkaname.Claims(foreign)))...)
	testutil.Must(t, err)
	defer consumer.Close()
	testutil.Must(t, consumer.PollFetches(t.Context()).Err())
	testutil.Must(t, consumer.CommitUncommittedOffsets(t.Context()))

	ours := root.kafka("web-1", silentHook{})
	ours.Group = root.name + "-locks"
	testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), ours, root.opts...))
	own, err := kafka.New(t.Context(), ours, root.opts...)
	testutil.Must(t, err)
	defer own.Close(context.Background())

	for _, p := range []permission{{"Describe", "topic app*"}, {"Describe", "group app*"}} {
		root.permit(t, "kafka", p, true)
		defer root.permit(t, "kafka", p, false)
	}
	tenure := slices.Concat(root.as(t, "cassandra", user).commands["kafka"], command{"--group="})
	status := tenure.start(t, "status", "--json")
	_ = status.Wait() // Other groups decide the exit status.
	out := status.output()
	if !strings.Contains(out, "ACL Read on topic "+kafkaname.Claims(ours.Group)) || strings.Contains(out, `"name":"`+foreign) {
		t.Errorf("the status is:\n%s", out)
	}
}
