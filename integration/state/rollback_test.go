//go:build linux

package state_test

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// addReminders gives the ledger the operation "remind", which sets a timer. Its amount is the delay in seconds.
func addReminders(cfg *kafka.WorkerConfig, topic string) {
	post := cfg.Handle
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		if e := parseEntry(r); e.operation == "remind" {
			kafka.StateOf(ctx).SetTimer(r.Key, time.Now().Add(time.Duration(e.amount)*time.Second))
		}
		return post(ctx, r)
	}
	cfg.OnTimer = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{{Topic: topic, Key: r.Key}}, nil
	}
}

// The timers of the near accounts become due during the test, and those of the far accounts do not.
const (
	nearAccounts = 300
	farAccounts  = 300
	nearSeconds  = 20
	farSeconds   = 24 * 60 * 60
)

// rollout deploys a ledger with timers, and one without them that uses the previous release. Each member gets deposits, which would
// drop the timers if that ledger wrote them.
type rollout struct {
	*fleet
	released, tenure string // Binaries.
	reminders        string
}

func TestReleasedMemberNeverDropsATimer(t *testing.T) {
	testutil.FullOnly(t)
	r := rollout{released: buildReleasedMember(t), tenure: child.WorkTree.Tenure(t)}
	r.fleet = newFleet(t, threeBrokers.ForTest(t))
	r.reminders = r.spec.Config.Group + "-reminders"
	_, err := r.admin.CreateTopic(t.Context(), partitions, 3, nil, r.reminders)
	testutil.Must(t, err)

	r.logf("a member with timers waits for the release")
	old := r.startReleased()
	r.deposit()
	r.awaitCommitted()
	current := r.startWithTimers()
	r.awaitWaiting(current)
	r.stop(old)
	r.send("remind", farSeconds, nearAccounts, farAccounts)
	r.awaitCommitted()
	far := r.timers(farAccounts)

	r.logf("the release waits beside a member with timers")
	old = r.startReleased()
	r.awaitWaiting(old)
	r.deposit()
	r.awaitCommitted()
	r.wantTimers(far)

	r.logf("the release blocks when it is alone")
	r.send("remind", nearSeconds, 0, nearAccounts)
	r.awaitCommitted()
	r.stop(current)
	all := r.timers(nearAccounts + farAccounts)
	r.wantBlocked(old, "OnTimer")
	r.wantTimers(all)

	r.logf("the timers fire after rolling forward")
	current = r.startWithTimers()
	r.stop(old)
	r.until("the near timers fire", func() bool { return len(r.reminded()) >= nearAccounts })
	r.awaitCommitted()
	r.stop(current)
	r.wantTimers(far)

	r.logf("a member without OnTimer blocks until an operator accepts")
	current = r.startMember(os.Args[0], "")
	r.wantBlocked(current, "OnTimer")
	r.wantTimers(far)
	r.run(r.tenure, "--kafka", strings.Join(r.spec.Brokers, ","), "sink", "accept", r.spec.Config.Group, r.credits(), "--yes")
	r.awaitCommitted()
	r.stop(current)
	r.wantTimers(nil)

	r.logf("the release runs with the same balances")
	r.startReleased()
	r.deposit()
	r.awaitCommitted()
	r.check()
	maps.DeleteFunc(all, func(account, _ string) bool { return far[account] != "" })
	if got, want := r.reminded(), slices.Sorted(maps.Keys(all)); !slices.Equal(got, want) {
		t.Errorf("the reminders are for %v, want %v", got, want)
	}
}

func (r rollout) run(program string, args ...string) {
	r.t.Helper()
	if out, err := exec.CommandContext(r.t.Context(), program, args...).CombinedOutput(); err != nil {
		r.t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}

func (r rollout) startReleased() *member { return r.startMember(r.released, "") }

func (r rollout) startWithTimers() *member { return r.startMember(os.Args[0], r.reminders) }

func (r rollout) startMember(binary, reminders string) *member {
	r.binaries = []string{binary}
	r.spec.Reminders = reminders
	return r.start(r.newNetwork())
}

func (r rollout) send(operation string, amount, firstAccount, accounts int) {
	var records []*kgo.Record
	for i := range accounts {
		records = append(records, entry{operation, amount, flawless}.record(r.credits(), firstAccount+i))
	}
	testutil.Must(r.t, r.client.ProduceSync(r.t.Context(), records...).FirstErr())
}

func (r rollout) deposit() { r.send("deposit", 1, 0, nearAccounts+farAccounts) }

func (r rollout) awaitWaiting(m *member) {
	r.t.Helper()
	r.until(m.name+" says that it waits", func() bool { return m.events.troubled("waits until the members") > 0 })
}

// wantBlocked requires a member to name the cause for each partition, and to commit no input. Half of the far accounts get no
// deposit, so only an accept can rewrite them.
func (r rollout) wantBlocked(m *member, cause string) {
	r.t.Helper()
	before := r.committed()
	r.send("deposit", 1, 0, nearAccounts+farAccounts/2)
	r.until(m.name+" blocks every partition", func() bool { return m.events.troubled(cause) >= partitions })
	time.Sleep(3 * time.Second) // The member retries.
	if after := r.committed(); after != before {
		r.t.Fatalf("%s has moved the offsets from %v to %v", m.name, before, after)
	}
}

// timers returns those in the changelog by account, and checks their number.
func (r rollout) timers(want int) map[string]string {
	r.t.Helper()
	timers := map[string]string{}
	for account, record := range r.storedRecords() {
		if timer := timerOf(record); timer != "" {
			timers[account] = timer
		}
	}
	if len(timers) != want {
		r.t.Fatalf("the changelog has %d timers, want %d", len(timers), want)
	}
	return timers
}

func (r rollout) wantTimers(want map[string]string) {
	r.t.Helper()
	if got := r.timers(len(want)); !maps.Equal(got, want) {
		r.t.Fatalf("the changelog has the timers %q, want %q", got, want)
	}
}

// reminded returns the account of each fired timer, sorted.
func (r rollout) reminded() (accounts []string) {
	records, _ := r.readCommitted(r.reminders)
	for _, record := range slices.Concat(records[:]...) {
		accounts = append(accounts, string(record.Key))
	}
	slices.Sort(accounts)
	return accounts
}
