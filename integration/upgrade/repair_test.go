//go:build linux

package upgrade_test

import (
	"fmt"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func (d *deployment) sinkGroups() []string {
	return []string{d.name + "-keyed", d.name + "-journal", d.name + "-sql"}
}

// checkSkip blocks the running sinks with a bad record, which the command of the other version skips.
func (d *deployment) checkSkip(operator command) {
	testutil.Must(d, d.producer.ProduceSync(d.Context(), kgo.KeyStringRecord("key-0", "not a number")).FirstErr())
	for _, group := range d.sinkGroups() {
		blocked := d.awaitShown(d.repairs, func(r row) bool { return r["record"] != nil }, "status", "sink", group)
		d.repair(operator, "skip", group, fmt.Sprint(blocked["partition"]), fmt.Sprint(blocked["record"]))
	}
	d.awaitTotals()
}

// checkAccept lets one version store a block. The other must keep it, and then apply a request of the first version's command.
func (d *deployment) checkAccept(first string, operator command, second string) {
	blockedAt := d.storeBlock(first)
	partition := d.name + "-out/0"
	p := d.launch(second)
	d.awaitBlocked(p)
	d.checkOffsets(blockedAt)
	for _, group := range d.sinkGroups() {
		block := row{"partition": partition, "state": "blocked", "change": "truncated", "offset": blockedAt}
		d.awaitShown(d.repairs, having(block), "status", "sink", group)
		d.repair(operator, "accept", group, partition)
	}
	for _, group := range d.sinkGroups() {
		d.awaitShown(d.repairs, having(row{"partition": partition, "state": "ok"}), "status", "sink", group)
	}
	p.End(syscall.SIGTERM)
}

// repair sends a request, and checks that both versions find its result in the history.
func (d *deployment) repair(operator command, action, group, partition string, args ...string) {
	name := uniqueName()
	testutil.Must(d, d.tenure(operator.with("--owner", name, "sink", action, "--yes", group, partition).with(args...)).Run())
	isResult := func(r row) bool {
		detail := fmt.Sprint(r["detail"])
		return r["event"] == action && strings.HasPrefix(detail, "applied") && strings.HasSuffix(detail, name)
	}
	d.awaitShown(d.repairs, isResult, "history", "--group", group, partition)
}

// checkNoDisagreement takes a current process that has shared its groups with released ones, through crashes and repairs.
func (d *deployment) checkNoDisagreement(p *process) {
	for _, line := range p.logLines() {
		if strings.Contains(line, "Database and group disagree") {
			d.Errorf("false alarm: %s", line)
		}
	}
}

// checkMissingPosition hides the positions that a released sink has stored in its database. Its status or its committed offsets in
// Kafka show that they existed.
func (d *deployment) checkMissingPosition(current string) {
	// The service's shard sets also store checkpoints in tenure_fence. Clearing those would restart their counters at 1.
	_, err := d.sql.Exec("CREATE TABLE hidden AS SELECT * FROM tenure_fence WHERE name NOT LIKE '%-counter/%'")
	testutil.Must(d, err)
	_, err = d.sql.Exec("UPDATE tenure_fence SET checkpoint = '' WHERE name IN (SELECT name FROM hidden)")
	testutil.Must(d, err)
	p := d.launch(current)
	block := row{"partition": d.name + "-out/0", "state": "blocked", "change": "missing"}
	d.awaitShown(d.repairs, having(block), "status", "sink", d.name+"-sql")
	p.End(syscall.SIGTERM)
	testutil.Must(d, d.compareTotals())
	_, err = d.sql.Exec("UPDATE tenure_fence SET checkpoint = hidden.checkpoint FROM hidden WHERE hidden.name = tenure_fence.name")
	testutil.Must(d, err)
}
