//go:build linux

package upgrade_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// rollout replaces two processes of ./counter as the manual's Deployment does: an old one stops only when a new one is ready.
type rollout struct {
	*copiers
	pods []*process
}

func TestRollingUpdateAddsAndRemovesState(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	commit := child.PreviousRelease(t)
	released, current := build(t, commit, "counter")
	r := &rollout{copiers: newCopiers(t, commit, kafkaBrokers(t))}
	state := r.name + "-state"
	r.pods = []*process{r.startPod(released, ""), r.startPod(released, "")}
	r.awaitWork()

	r.replace(0, current, state)
	r.replace(0, released, "") // Undone half way.
	r.awaitWork()

	r.rollOut(current, state, "members without StateTopic")
	r.rollOut(current, "", "members with StateTopic")
	r.rollOut(released, "", "")
	r.checkCounts()
}

func (r *rollout) startPod(binary, state string) *process {
	return r.follow(r.program(binary, r.name, strings.Join(r.brokers, ","), state))
}

func (r *rollout) saw(match func(event) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.events, match)
}

func (r *rollout) wasReady(p *process) bool {
	return r.saw(func(e event) bool { return e.from == p && e.name == "probe" && e.number == http.StatusOK })
}

func (r *rollout) awaitLog(p *process, text string) {
	testutil.Until(r, patience, "the pod logs "+text, func() bool { return strings.Contains(p.log.String(), text) })
}

func (r *rollout) awaitWork() {
	for _, p := range r.pods {
		testutil.Until(r, patience, "the pod works", func() bool {
			return r.saw(func(e event) bool { return e.from == p && e.name == "handled" })
		})
	}
}

func (r *rollout) replace(i int, binary, state string) {
	next := r.startPod(binary, state)
	testutil.Until(r, patience, "the new pod is ready", func() bool { return r.wasReady(next) })
	r.pods[i].End(syscall.SIGTERM)
	r.pods[i] = next
}

func (r *rollout) rollOut(binary, state, reason string) {
	began := time.Now()
	for i := range r.pods {
		r.replace(i, binary, state)
		r.awaitLog(r.pods[i], reason)
	}
	left := time.Now()
	r.awaitWork()
	r.Logf("the rollout took %v, and both pods worked %v later", left.Sub(began), time.Since(left))
	r.awaitProgress()
}

// awaitProgress waits until the pods have committed a further record of each partition.
func (r *rollout) awaitProgress() {
	ends, err := r.admin.ListEndOffsets(r.Context(), r.name+"-in")
	testutil.Must(r, err)
	r.awaitOffset(ends[r.name+"-in"][0].Offset + 2) // Another partition can be one record ahead.
}

func (r *rollout) awaitOffset(offset int64) {
	testutil.Until(r, patience, "the records are committed", func() bool {
		offsets, _ := r.admin.FetchOffsets(r.Context(), r.name)
		offsets.KeepFunc(func(o kadm.OffsetResponse) bool { return o.At >= offset })
		return len(offsets[r.name+"-in"]) == copiedPartitions
	})
}

// checkCounts wants one output for each input, and one unbroken series of counts in each partition.
func (r *rollout) checkCounts() {
	r.stopInput()
	r.awaitOffset(r.sent)
	var outputs, counts, lastCounted [copiedPartitions]int64
	for _, record := range r.readOutput() {
		if record.Attrs.IsControl() {
			continue
		}
		var p, offset, count int64
		_, err := fmt.Sscan(string(record.Value), &p, &offset, &count)
		testutil.Must(r, err)
		if offset != outputs[p] || count > 0 && count != counts[p]+1 || count > 1 && offset != lastCounted[p]+1 {
			r.Fatalf("partition %d has offset %d and count %d, after %d outputs and count %d", p, offset, count, outputs[p], counts[p])
		}
		outputs[p]++
		if count > 0 {
			counts[p] = count
			lastCounted[p] = offset
		}
	}
	if slices.Min(outputs[:]) != r.sent || slices.Min(counts[:]) == 0 {
		r.Errorf("%d records per partition have the outputs %v and the counts %v", r.sent, outputs, counts)
	}
	r.Logf("checked %d records", r.sent*copiedPartitions)
}
