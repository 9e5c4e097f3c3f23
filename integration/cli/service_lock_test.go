//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// serviceGroup is a new group that has a service and runs without --queue.
type serviceGroup struct {
	t      *testing.T
	tenure command
	cfg    kafka.Config
	seeds  kgo.Opt
}

func newServiceGroup(t *testing.T) *serviceGroup {
	tenure, group := onBrokers(t)
	t.Parallel()
	brokers := strings.Split(tenure[1], ",")
	return &serviceGroup{
		t: t, tenure: tenure.with("--group", group), seeds: kgo.SeedBrokers(brokers...),
		cfg: kafka.Config{Group: group, Owner: "service", Replicas: len(brokers), AllowSingleReplica: true, Hooks: ownership.Hooks{}},
	}
}

func (g *serviceGroup) startService() *kafka.Client {
	service, err := kafka.Open(g.t.Context(), g.cfg, g.seeds)
	testutil.Must(g.t, err)
	g.t.Cleanup(func() { service.Close(context.Background()) })
	return service
}

// startRun returns when the command runs.
func (g *serviceGroup) startRun(name string, flags ...string) *process {
	run := g.tenure.with("run", "--kill-after=100ms").with(flags...).start(g.t, name, "--", "sh", "-c", stubborn, file(g.t, ""))
	run.await("token ")
	return run
}

func (g *serviceGroup) wantRefusal(name, remedy string) {
	g.t.Helper()
	g.tenure.start(g.t, "run", name, "--", "true").want(125, remedy)
	g.tenure.start(g.t, "run", "--once-per=24h", name, "--", "true").want(125, remedy)
}

// wantExclusion checks that the service gets the name only after the run has ended undisturbed.
func (g *serviceGroup) wantExclusion(service ownership.Ownership, name string, run *process) {
	g.t.Helper()
	waiting, cancel := context.WithTimeout(g.t.Context(), 2*time.Second)
	defer cancel()
	if _, err := service.Acquire(waiting, name); !errors.Is(err, context.DeadlineExceeded) {
		g.t.Fatalf("the service's Acquire during the command: %v", err)
	}
	testutil.Must(g.t, run.Process.Signal(syscall.SIGUSR1))
	run.want(128+int(syscall.SIGUSR1), "")
	_, err := service.TryAcquire(g.t.Context(), name)
	testutil.Must(g.t, err)
}

// schedule starts a job whose runs last until release is closed, and waits until it has the given state.
func (g *serviceGroup) schedule(service ownership.Ownership, name string, period time.Duration, release <-chan struct{}, state string) {
	go schedule.Run(g.t.Context(), service, schedule.Job{
		Name: name, Schedule: schedule.Every(period),
		Run: func(ctx context.Context, _ *ownership.Tenure, _ time.Time) error {
			select {
			case <-release:
			case <-ctx.Done():
			}
			return nil
		},
	})
	g.awaitOutput(`"`+state+`"`, "--json", "status", "jobs", name)
}

func (g *serviceGroup) awaitOutput(text string, args ...string) {
	g.t.Helper()
	testutil.Until(g.t, patience, args[len(args)-1]+" shows "+text, func() bool {
		p := g.tenure.start(g.t, args...)
		return p.result() == nil && strings.Contains(p.output(), text)
	})
}

const century = 100 * 365 * 24 * time.Hour

func TestRunExcludesAServiceThatFirstUsesTheName(t *testing.T) {
	g := newServiceGroup(t)
	service := g.startService()
	g.wantExclusion(service, "job", g.startRun("job", "--once-per=24h"))
	g.wantRefusal("job", "pass --queue")
}

func TestRunRefusesAServicesJobInEveryState(t *testing.T) {
	cluster.FullOnly(t)
	for remedy, slots := range map[string]int{"pass --queue": 0, "Slots or Topics": 2} {
		t.Run(fmt.Sprint("slots=", slots), func(t *testing.T) {
			g := newServiceGroup(t)
			g.cfg.Slots = slots
			service := g.startService()
			g.schedule(service, "new", century, nil, "new")
			g.wantRefusal("new", remedy)
			release := make(chan struct{})
			g.schedule(service, "busy", 2*time.Second, release, "running")
			g.wantRefusal("busy", remedy)
			close(release)
			g.awaitOutput(`"completed"`, "--json", "status", "jobs", "busy")
			g.wantRefusal("busy", remedy)
			testutil.Must(t, service.Close(t.Context()))
			g.wantRefusal("new", remedy)
			for range 2 {
				g.tenure.start(t, "run", "unrelated", "--", "true").want(0, "")
			}
		})
	}
}

func TestRunExcludesAServiceAfterCompaction(t *testing.T) {
	cluster.FullOnly(t)
	g := newServiceGroup(t)
	service := g.startService()
	lockOnce := func(name string) {
		held, err := service.Acquire(t.Context(), name)
		testutil.Must(t, err)
		testutil.Must(t, held.Release(t.Context()))
	}
	lockOnce("job")
	client, err := kgo.NewClient(g.seeds)
	testutil.Must(t, err)
	defer client.Close()
	var settings []kadm.AlterConfig
	for name, value := range map[string]string{"segment.ms": "100", "min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": "0"} {
		settings = append(settings, kadm.AlterConfig{Name: name, Value: &value})
	}
	altered, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(), settings, g.cfg.Group+"-claims")
	testutil.Must(t, err)
	testutil.Must(t, altered[0].Err)
	testutil.Until(t, 2*patience, "the log has no trace of the name", func() bool {
		lockOnce("other") // Only a closed segment is compacted.
		time.Sleep(200 * time.Millisecond)
		events, err := service.History(t.Context(), "job")
		return err == nil && len(events) == 0
	})
	testutil.Must(t, service.Close(t.Context()))

	run := g.startRun("job")
	g.wantExclusion(g.startService(), "job", run)
}

func TestRunExcludesAServiceWithAnotherClaimsTopic(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("queue", func(t *testing.T) {
		g := newServiceGroup(t)
		g.cfg.ClaimsTopic = g.cfg.Group + "-custom"
		service := g.startService()
		g.wantExclusion(service, "with-flag", g.startRun("with-flag", "--claims-topic", g.cfg.ClaimsTopic))
		g.wantExclusion(service, "without-flag", g.startRun("without-flag"))
	})
	t.Run("slots", func(t *testing.T) {
		g := newServiceGroup(t)
		g.cfg.ClaimsTopic = g.cfg.Group + "-custom"
		g.cfg.Slots = 2
		_, err := g.startService().Acquire(t.Context(), "job")
		testutil.Must(t, err)
		g.wantRefusal("job", "Slots or Topics")
	})
}

func TestRunMeetsANewService(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("it takes the name in a new queue", func(t *testing.T) {
		g := newServiceGroup(t)
		run := g.startRun("job")
		service := g.startService()
		g.schedule(service, "job", century, nil, "new")
		g.awaitOutput("tenure run: ", "list")
		g.wantExclusion(service, "job", run)
	})
	t.Run("it stops if a new queue's service is first", func(t *testing.T) {
		g := newServiceGroup(t)
		run := g.startRun("job")
		testutil.Must(t, run.Process.Signal(syscall.SIGSTOP)) // The service must win. The run's lease can outlast this pause, or not.
		_, err := g.startService().Acquire(t.Context(), "job")
		testutil.Must(t, errors.Join(err, run.Process.Signal(syscall.SIGCONT)))
		run.want(124, "the lock was lost")
	})
	t.Run("it stops for a job of a service with slots", func(t *testing.T) {
		g := newServiceGroup(t)
		g.cfg.Slots = 2
		run := g.startRun("job")
		g.schedule(g.startService(), "job", century, nil, "new")
		run.want(124, "has scheduled a job of this name")
	})
	t.Run("it stops for a partition of a service with topics", func(t *testing.T) {
		g := newServiceGroup(t)
		topic := g.cfg.Group + "-orders"
		client, err := kgo.NewClient(g.seeds)
		testutil.Must(t, err)
		defer client.Close()
		_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, -1, nil, topic)
		testutil.Must(t, err)
		g.cfg.Topics = []string{topic}
		run := g.startRun(topic + "/0")
		_, err = g.startService().Acquire(t.Context(), topic+"/0")
		testutil.Must(t, err)
		run.want(124, "has taken the name")
		g.wantRefusal(topic+"/0", "Slots or Topics")
	})
}

func TestRunWarnsWithoutTheACLsOfItsGroup(t *testing.T) {
	root := securedFixture(t)
	group := root.name + "-acl"
	root.createKafkaUser(t, group, kadm.ScramSha256)
	allow := func(operation kadm.ACLOperation, acl *kadm.ACLBuilder) {
		acl.Allow("User:" + group).AllowHosts("*").Operations(operation).ResourcePatternType(kadm.ACLPatternPrefixed)
		_, err := root.admin.CreateACLs(t.Context(), acl)
		testutil.Must(t, err)
		testutil.Until(t, patience, "the broker has the ACL", func() bool {
			found, err := root.admin.DescribeACLs(t.Context(), acl)
			return err == nil && len(found[0].Described) > 0
		})
	}
	tenure := root.as(t, "cassandra", group).commands["kafka"].with("--group", group)
	run := func() *process { return tenure.start(t, "run", "job", "--", "true") }
	allow(kadm.OpAll, kadm.NewACLs().Topics(group+"-run-").Groups(group+"-run-"))
	run().want(0, "ACL Read on topic "+group+"-claims")

	allow(kadm.OpRead, kadm.NewACLs().Topics(group+"-claims"))
	run().want(0, "") // The group has no service.

	cfg := root.kafka("service", nil)
	cfg.Group = group
	cfg.Hooks = ownership.Hooks{}
	service, err := kafka.Open(t.Context(), cfg, root.opts...)
	testutil.Must(t, err)
	defer service.Close(t.Context())
	run().want(125, "ACL") // The run sees the log, and cannot tell who holds a name.
	allow(kadm.OpRead, kadm.NewACLs().Groups(group))
	run().want(0, "can overlap")
	allow(kadm.OpWrite, kadm.NewACLs().Topics(group+"-claims"))
	last := run()
	last.want(0, "")
	if strings.Contains(last.output(), "can overlap") {
		t.Errorf("a run with all ACLs printed %s", last.output())
	}
}
