//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// restrictedWorker is a transactional Worker whose user has only the ACLs that the test grants.
type restrictedWorker struct {
	*service
	changelog string
	troubles  troubleList
	describes atomic.Int32 // The number of DescribeProducers requests.
	fetches   atomic.Int32
}

func testDocumentedACLsAreEnough(t *testing.T, c *cluster.Cluster) {
	t.Run("none", func(t *testing.T) {
		t.Parallel()
		r := newRestrictedWorker(t, c)
		err := r.start(r.output)
		tells(t, err, "Read on topic "+r.claimsTopic(), "Write on topic "+r.claimsTopic(), "Read on group "+r.group, "Read on topic "+r.input,
			"Write on transactional ids with the prefix "+r.group+"/", "Write on topic "+r.output, "Read on topic "+r.output)
	})
	t.Run("only Describe", func(t *testing.T) {
		t.Parallel()
		r := newRestrictedWorker(t, c)
		all := kadm.NewACLs().Topics(r.group).Groups(r.group).TransactionalIDs(r.group)
		r.allow(all.Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternPrefixed))
		err := r.start("")
		tells(t, err, "Write on topic "+r.claimsTopic(), "Read on group "+r.group, "Read on topic "+r.input, "Write on transactional ids")
	})
	t.Run("documented", func(t *testing.T) {
		t.Parallel()
		r := newRestrictedWorker(t, c)
		r.grantRole("")
		r.holdBackOutput()
		r.startAndAwaitCheck(r.output)
		r.wantWarnings(0)
	})
	t.Run("state", func(t *testing.T) {
		t.Parallel()
		r := newRestrictedWorker(t, c)
		r.changelog = r.group + "-state"
		allow := func(operation kadm.ACLOperation) {
			r.allow(kadm.NewACLs().Topics(r.changelog).Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral))
		}
		r.grantRole("")
		tells(t, r.start(""), "Read on topic "+r.changelog, "Write on topic "+r.changelog)
		allow(kadm.OpRead)
		allow(kadm.OpWrite)
		tells(t, r.start(""), "Create on topic "+r.changelog, "kafka-topics.sh", "--config cleanup.policy=compact")
		allow(kadm.OpCreate)
		r.holdBackOutput()
		r.startAndAwaitCheck("")
		r.wantWarnings(0)
	})
	t.Run("pattern", func(t *testing.T) {
		t.Parallel()
		testPatternFollowsItsACLs(newRestrictedWorker(t, c))
	})
	t.Run("no Read on the output", func(t *testing.T) {
		t.Parallel()
		r := newRestrictedWorker(t, c)
		r.grantRole("Read topic receipts")
		r.startAndAwaitCheck("")
		if cluster.OnKafka3() {
			r.wantWarnings(0) // Only the marker check needs that ACL.
			return
		}
		testutil.Until(t, time.Minute, "the Worker warns", func() bool { return len(r.warnings()) > 0 })
		r.awaitProgress()
		r.wantWarnings(1)
	})
	t.Run("running transaction", func(t *testing.T) {
		t.Parallel()
		testCheckLeavesATransactionOpen(newRestrictedWorker(t, c))
	})
}

// The start of another process must not end a transaction of the id that it checks.
func testCheckLeavesATransactionOpen(r *restrictedWorker) {
	t := r.t
	r.grantRole("Read topic orders")
	producer := r.client(t, kgo.TransactionalID(r.group+"/"+r.slot(0)))
	testutil.Must(t, producer.BeginTransaction())
	testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: r.output}).FirstErr())
	if err := r.start(""); !errors.Is(err, kerr.TopicAuthorizationFailed) || strings.Contains(err.Error(), "transactional") {
		t.Errorf("without Read on the input: %v", err)
	}
	testutil.Must(t, producer.EndTransaction(minute(t), kgo.TryCommit))
}

func newRestrictedWorker(t *testing.T, c *cluster.Cluster) *restrictedWorker {
	r := &restrictedWorker{service: newService(t, c, "worker", unique("restricted")+"-app")}
	r.cfg.Owner = "restricted"
	r.cfg.Hooks = ownership.Hooks{&r.troubles}
	r.setPassword(t, r.group, r.group)
	testutil.Until(t, time.Minute, "the user can log in", func() bool { return r.client(t, login(r.group, r.group)).Ping(minute(t)) == nil })
	return r
}

func (r *restrictedWorker) allow(acl *kadm.ACLBuilder) {
	r.createACL(r.t, acl.Allow("User:"+r.group).AllowHosts("*"))
}

// grantRole grants the row of docs/operations/security.md, without one ACL such as "Read group app".
func (r *restrictedWorker) grantRole(except string) {
	page, err := os.ReadFile("../../docs/operations/security.md")
	testutil.Must(r.t, err)
	cells := strings.Split(regexp.MustCompile(`\| Transactional Worker \|.*`).FindString(string(page)), "|")[2:]
	names := strings.NewReplacer("app", r.group, "orders", r.input, "receipts", r.output)
	for i, column := range []string{"Describe", "Read", "Write"} {
		operation, _ := kmsg.ParseACLOperation(column)
		for _, resource := range regexp.MustCompile("`(\\S+) (.+?)`").FindAllStringSubmatch(cells[i], -1) {
			if column+" "+resource[1]+" "+resource[2] == except {
				continue
			}
			name, prefixed := strings.CutSuffix(names.Replace(resource[2]), "*")
			acl := kadm.NewACLs().Operations(operation).ResourcePatternType(kadm.ACLPatternLiteral)
			if prefixed {
				acl.ResourcePatternType(kadm.ACLPatternPrefixed)
			}
			kinds := map[string]func(...string) *kadm.ACLBuilder{"topic": acl.Topics, "group": acl.Groups, "transactional-id": acl.TransactionalIDs}
			r.allow(kinds[resource[1]](name))
		}
	}
}

// start writes output only for the first record of each partition, so that the marker check follows.
func (r *restrictedWorker) start(deadLetters string) error {
	handle := func(_ context.Context, in *kgo.Record) ([]*kgo.Record, error) {
		r.progress.Add(1)
		if in.Offset > 0 {
			return nil, nil
		}
		return []*kgo.Record{{Topic: r.output}}, nil
	}
	opts := []kgo.Opt{kgo.SeedBrokers(r.cluster.Addresses()...), kgo.DisableClientMetrics(), login(r.group, r.group), kgo.WithHooks(r)}
	w, err := kafka.NewWorker(minute(r.t), kafka.WorkerConfig{Config: r.cfg, Handle: handle, DeadLetterTopic: deadLetters, StateTopic: r.changelog}, opts...)
	r.t.Cleanup(func() { _ = w.Close(context.Background()) })
	return err
}

// holdBackOutput leaves a transaction open in the output, so that the marker check must describe the producers.
func (r *restrictedWorker) holdBackOutput() {
	producer := r.client(r.t, kgo.TransactionalID(unique("open")), kgo.TransactionTimeout(5*time.Minute))
	testutil.Must(r.t, producer.BeginTransaction())
	testutil.Must(r.t, producer.ProduceSync(minute(r.t), &kgo.Record{Topic: r.output}).FirstErr())
}

func (r *restrictedWorker) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() {
		r.fetches.Add(1)
	}
	if key == kmsg.DescribeProducers.Int16() {
		r.describes.Add(1)
	}
}

func (r *restrictedWorker) startAndAwaitCheck(deadLetters string) {
	err := r.start(deadLetters)
	testutil.Must(r.t, err)
	if cluster.OnKafka3() {
		r.wantNoCheck()
		return
	}
	testutil.Until(r.t, time.Minute, "the Worker checks a marker", func() bool { return r.describes.Load() > 0 })
	r.awaitProgress()
}

// wantNoCheck is for brokers that skip no markers.
func (r *restrictedWorker) wantNoCheck() {
	testutil.Until(r.t, time.Minute, "the Worker commits", func() bool {
		offsets, _ := r.admin.FetchOffsets(minute(r.t), r.group)
		return offsets[r.input][0].At > 0
	})
	time.Sleep(3 * time.Second) // A check would begin one second after the commit.
	r.awaitProgress()
	if n := r.describes.Load(); n > 0 {
		r.t.Errorf("the Worker sent %d requests to check markers, want none", n)
	}
}

// warnings returns those about the ACLs of a role. The role does not include the optional DescribeConfigs.
func (r *restrictedWorker) warnings() []error {
	return slices.DeleteFunc(r.troubles.all(), func(err error) bool {
		return !strings.Contains(err.Error(), "ACL") || strings.Contains(err.Error(), "DescribeConfigs on")
	})
}

func (r *restrictedWorker) wantWarnings(n int) {
	if warnings := r.warnings(); len(warnings) != n {
		r.t.Errorf("want %d warnings, got %v", n, warnings)
	}
}
