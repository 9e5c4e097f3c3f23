//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sink"
)

var (
	securedCassandra = cluster.Cassandra{Nodes: 1, Auth: true, TLS: true}
	securedKafka     = cluster.Kafka{Brokers: 1, Auth: true, TLS: true}
)

func securedFixture(t *testing.T) *fixture {
	cluster.FullOnly(t)
	return newFixture(t, securedCassandra, securedKafka)
}

func (f *fixture) createKafkaUser(t *testing.T, name string, mechanism kadm.ScramMechanism) {
	created, err := f.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Password: name, Mechanism: mechanism, Iterations: 4096}})
	testutil.Must(t, cmp.Or(err, created.Error()))
}

func TestSecuredConnections(t *testing.T) {
	f := securedFixture(t)
	f.createKafkaUser(t, "admin", kadm.ScramSha512)
	for _, backend := range backends {
		for _, c := range []struct{ flags, want string }{
			{"@-ca=", "server certificate"},
			{"@-server-name=other", "server certificate"},
			{"@-cert= @-key=", "requires a client certificate"},
			{"@-ca= @-cert= @-key=", "uses TLS"},
			{"@-password-file=" + file(t, "wrong-secret"), "its password"},
			{"@-user= @-password-file=", "--" + backend + "-user"},
		} {
			began := time.Now()
			p := f.commands[backend].start(t, strings.Fields("list "+strings.ReplaceAll(c.flags, "@", "--"+backend))...)
			p.want(1, c.want)
			t.Logf("%v: %s", time.Since(began).Round(time.Millisecond), p.output())
			if time.Since(began) > 15*time.Second || strings.Contains(p.output(), "wrong-secret") {
				t.Error("the error is late or shows the password")
			}
		}
	}
	for _, mechanism := range []string{"plain", "scram-sha-256", "SCRAM-SHA-512"} {
		f.commands["kafka"].start(t, "list", "--kafka-sasl", mechanism).want(0, "RESOURCE")
	}
}

type permission struct{ operation, resource string }

type role struct {
	name        string
	permissions []permission
}

// documentedRoles reads the table of docs/operations/security.md whose header starts with the given operation.
func documentedRoles(t *testing.T, firstOperation string) (roles []role) {
	page, err := os.ReadFile("../../docs/operations/security.md")
	testutil.Must(t, err)
	rows := strings.Split(regexp.MustCompile(`\| Role \| `+firstOperation+`.*(\n\|.*)+`).FindString(string(page)), "\n")
	for _, row := range rows[2:] {
		cells := strings.Split(row, "|")
		r := role{name: strings.TrimSpace(cells[1])}
		for i, operation := range strings.Split(rows[0], "|") {
			for _, m := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(cells[i], -1) {
				r.permissions = append(r.permissions, permission{strings.TrimSpace(operation), m[1]})
			}
		}
		roles = append(roles, r)
	}
	return roles
}

const user = "restricted"

// createRestrictedUser creates the user on both backends, without permissions.
func (f *fixture) createRestrictedUser(t *testing.T) {
	f.createKafkaUser(t, user, kadm.ScramSha256)
	f.exec(t, "CREATE ROLE IF NOT EXISTS %s WITH LOGIN = true AND PASSWORD = '%[1]s'", user)
	t.Cleanup(func() { f.exec(t, "DROP ROLE %s", user) })
}

// permit grants or removes a permission, and returns a pattern for the errors that name it.
func (f *fixture) permit(t *testing.T, backend string, p permission, allow bool) string {
	user := cmp.Or(f.grantee, user)
	if backend == "cassandra" {
		f.exec(t, map[bool]string{true: "GRANT %s ON %s.%s TO %s", false: "REVOKE %s ON %s.%s FROM %s"}[allow], p.operation, f.name, p.resource, user)
		return p.operation + " permission on <table " + f.name + "." + p.resource
	}
	kind, name, _ := strings.Cut(strings.Replace(p.resource, "app", f.name, 1), " ")
	name, prefixed := strings.CutSuffix(name, "*")
	operation, err := kmsg.ParseACLOperation(p.operation)
	testutil.Must(t, err)
	acl := kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral)
	if prefixed {
		acl.ResourcePatternType(kadm.ACLPatternPrefixed)
	}
	map[string]func(...string) *kadm.ACLBuilder{"topic": acl.Topics, "group": acl.Groups, "transactional-id": acl.TransactionalIDs}[kind](name)
	if allow {
		_, err = f.admin.CreateACLs(t.Context(), acl)
	} else {
		_, err = f.admin.DeleteACLs(t.Context(), acl)
	}
	testutil.Must(t, err)
	testutil.Until(t, patience, "the broker has the ACL change", func() bool {
		found, err := f.admin.DescribeACLs(t.Context(), acl)
		return err == nil && len(found[0].Described) > 0 == allow
	})
	remedy := "ACL.*" + p.operation + ".* " + strings.ReplaceAll(kind, "-", " ")
	return remedy + ".*" + name + "|" + name + ".*" + remedy
}

func TestDocumentedPermissions(t *testing.T) {
	root := securedFixture(t)
	root.createKafkaUser(t, user, kadm.ScramSha256)
	root.exec(t, "CREATE ROLE %s WITH LOGIN = true AND PASSWORD = '%[1]s'", user)
	root.createLedger(t)
	root.exec(t, "%s", cassandra.AddColumns(root.name, "ledger"))
	root.exec(t, "%s", sink.AddColumns(root.name, "ledger"))
	root.exec(t, "%s", sink.CreateOffsetTable(root.name))
	_, err := root.admin.CreateTopics(t.Context(), 1, -1, nil, "orders", "receipts") // Another test may have created them.
	testutil.Must(t, err)
	testutil.Must(t, act(t, root, root, "kafka", "Shard member")) // creates the topics of the set
	testutil.Must(t, root.commands["kafka"].start(t, "--group=", "schema", "apply", "--job=job").result())
	restricted := map[string]*fixture{"cassandra": root.as(t, user, "admin"), "kafka": root.as(t, "cassandra", user)}
	for i, backend := range backends {
		for _, r := range documentedRoles(t, []string{"SELECT", "Describe"}[i]) {
			t.Run(backend+"/"+r.name, func(t *testing.T) {
				for _, p := range r.permissions {
					root.permit(t, backend, p, true)
					defer root.permit(t, backend, p, false)
				}
				testutil.Must(t, act(t, root, restricted[backend], backend, r.name))
				for _, p := range r.permissions {
					if p == (permission{"Read", "topic receipts"}) { // Writes work without it. TestHostedCluster checks the warning.
						continue
					}
					pattern := root.permit(t, backend, p, false)
					if err := act(t, root, restricted[backend], backend, r.name); !regexp.MustCompile(pattern).MatchString(fmt.Sprint(err)) {
						t.Errorf("without %v: %v", p, err)
					}
					root.permit(t, backend, p, true)
				}
			})
		}
	}
}

// stopOnDenial ends a scenario when a permission error is retried.
type stopOnDenial context.CancelCauseFunc

func (stop stopOnDenial) OnTrouble(e ownership.TroubleEvent) {
	if text := e.Err.Error(); !strings.Contains(text, "not checked") && (strings.Contains(text, "AUTHORIZATION") || strings.Contains(text, "permission")) {
		stop(e.Err)
	}
}

var errSucceeded = errors.New("the scenario succeeded")

// act does a role's work as the user of f, and returns the first error.
func act(t *testing.T, root, f *fixture, backend, role string) (err error) {
	limited, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	ctx, stop := context.WithCancelCause(limited)
	defer func() {
		if err = cmp.Or(context.Cause(ctx), err); err == errSucceeded {
			err = nil
		}
		stop(nil)
	}()
	hook := stopOnDenial(stop)
	tenure := func(args string) error { return f.commands[backend].start(t, strings.Fields(args)...).result() }
	group, record := f.kafka("worker", hook), &kgo.Record{Topic: "orders"}
	group.Topics = []string{"orders"}
	testutil.Must(t, root.client.ProduceSync(ctx, record).FirstErr())

	switch role {
	case "Queue owner", "Queue owner with a Fence", "Queue observer", "Queue operator":
		return actInQueue(ctx, t, root, f, role, hook)
	case "Observer", "Operator":
		own, err := root.open(ctx, backend, "worker", nil)
		testutil.Must(t, err)
		defer own.Close(t.Context())
		held, err := own.Acquire(ctx, "held")
		testutil.Must(t, err)
		context.AfterFunc(held.Context(), func() { held.Release(ctx) })
		if role == "Operator" {
			return tenure("revoke --yes held")
		}
		if err := tenure("list"); err != nil {
			return err
		}
		return errors.Join(tenure("history held"), tenure("members"))
	case "Owner":
		if backend == "cassandra" {
			return tenure(fmt.Sprintf("run job-%d -- true", record.Offset))
		}
		own, err := f.open(ctx, backend, "worker", hook)
		if err != nil {
			return err
		}
		defer own.Close(t.Context())
		return ownership.Run(ctx, own, "leader", func(context.Context, *ownership.Tenure) error { return nil })
	case "Owner with a Fence":
		own, err := f.open(ctx, backend, "worker", hook)
		if err != nil {
			return err
		}
		defer own.Close(t.Context())
		output, err := kafka.NewFence(ctx, own.(*kafka.Ownership), kafka.FenceConfig{})
		if err != nil {
			return err
		}
		defer output.Close()
		return ownership.Run(ctx, own, "leader", func(ctx context.Context, t *ownership.Tenure) error {
			w, err := output.TakeOver(ctx, t)
			if err == nil {
				_, err = w.Write(ctx, &kgo.Record{Topic: "receipts"})
			}
			return err
		})
	case "Scheduled job":
		return tenure(fmt.Sprintf("run --once-per=24h job-%d -- true", record.Offset))
	case "Job status":
		return showRunningJob(t, root, fmt.Sprint("job-", record.Offset), tenure)
	case "Job":
		return tenure("--group= run job -- true")
	case "Shard member":
		sets, err := f.shards(ctx, backend, "worker", hook)
		if err != nil {
			return err
		}
		return shard.Run(ctx, sets, shard.Config{Name: "set", Size: 4}, func(ctx context.Context, _ int, t *ownership.Tenure) error {
			stop(errSucceeded)
			return hold(ctx, t)
		})
	case "Shard router":
		if err := tenure("status shards set"); err != nil {
			return err
		}
		return errors.Join(tenure("status shards"), tenure("holder set/0"))
	case "Shard operator":
		return operateShards(t, root, backend, tenure)
	case "Journal status":
		return tenure("status journal")
	case "Sink status":
		worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: group, Work: func(ctx context.Context, _ *kafka.Partition) error {
			stop(cmp.Or(tenure("status sink"), errSucceeded))
			return hold(ctx, nil)
		}}, root.opts...)
		testutil.Must(t, err)
		<-ctx.Done()
		return worker.Close(t.Context())
	case "Sink operator":
		go func() {
			for !root.stored(record.Offset) && retry.Sleep(ctx, 100*time.Millisecond) == nil {
			}
			if ctx.Err() == nil {
				stop(cmp.Or(tenure("sink seek --start --yes "+group.Group+" orders"), errSucceeded))
			}
		}()
		return root.runSink(ctx, group, journaled)
	case "Fence or sink", "Keyed sink", "Journal or journal sink", "Worker or sink":
		layout := map[string]sinkLayout{"Fence or sink": colocated, "Keyed sink": keyed}[role]
		if layout != journaled { // A group blocks if it changes its layout, because it finds no position.
			group.Group = fmt.Sprint(group.Group, "-layout-", layout)
			testutil.Must(t, kafka.CreateClaimsTopic(ctx, group, root.opts...))
		}
		go func() {
			for !root.stored(record.Offset) && retry.Sleep(ctx, 100*time.Millisecond) == nil {
			}
			stop(errSucceeded)
		}()
		return f.runSink(ctx, group, layout)
	case "Transactional Worker":
		worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: group, Transactions: &kafka.FenceConfig{}, Work: func(ctx context.Context, p *kafka.Partition) error {
			batch, err := p.Next(ctx)
			if err == nil {
				_, err = p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "receipts"})
			}
			stop(cmp.Or(err, errSucceeded))
			return hold(ctx, nil)
		}}, f.opts...)
		if err != nil {
			return err
		}
		<-ctx.Done()
		return worker.Close(t.Context())
	}
	return errors.New("the role has no scenario")
}
