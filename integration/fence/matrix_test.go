package fence

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// kind is a kind of fault on the batch of a group. Trials take its variants in turn.
// What is held is let go when the callers have their verdicts, and, where a newer
// owner comes, when that one has taken over; or at its time, if it has one.
type kind struct {
	name     string
	variants []faultproxy.Rule
}

func kinds() []kind {
	const (
		forward, withhold, late, torn  = faultproxy.Forward, faultproxy.Withhold, faultproxy.Late, faultproxy.Torn
		drop, hold, cut, tear, failure = faultproxy.Drop, faultproxy.Hold, faultproxy.Cut, faultproxy.Tear, faultproxy.Fail
	)
	return []kind{
		{"dropped response", []faultproxy.Rule{{Fate: forward, Reply: drop}}},
		{"held response", []faultproxy.Rule{{Fate: forward, Reply: hold}, {Fate: forward, Reply: hold, After: requestTimeout}}},
		{"cut before", []faultproxy.Rule{{Fate: withhold, Reply: cut}, {Fate: torn}}},
		{"cut after", []faultproxy.Rule{{Fate: forward, Reply: cut}, {Fate: forward, Reply: tear}}},
		{"late arrival", []faultproxy.Rule{{Fate: late, Reply: drop}, {Fate: late, Reply: cut}, {Fate: late, Reply: drop, After: requestTimeout}}},
		{"server timeout", []faultproxy.Rule{
			{Fate: forward, Reply: failure, Failure: faultproxy.WriteTimeout}, {Fate: withhold, Reply: failure, Failure: faultproxy.Timeout},
			{Fate: late, Reply: failure, Failure: faultproxy.Timeout},
		}},
	}
}

var (
	groupSizes = []int{1, 2, 64}
	takeovers  = []string{"no takeover", "before", "during", "after"}
)

// cell is one kind of fault on groups of one size, with a takeover at one time.
type cell struct {
	kind     kind
	size     int
	takeover string

	confirmed, applied int // trials; of those, in how many the server had applied it
	other              int // without the fault, or without the whole group in one batch
	verdicts           map[fence.Verdict]int
	faults             []error
}

// When a group's batch meets a fault, each caller's verdict agrees with a final SERIAL read, whenever a newer owner takes over.
func TestGroupMatrix(t *testing.T) {
	cluster.FullOnly(t)
	const need = 24
	y := newYard(t)
	rival := y.client(t, false)
	free := make(chan *client, 8)
	for range cap(free) {
		free <- y.client(t, true)
	}
	began := time.Now()
	var cells []*cell
	var work sync.WaitGroup
	for _, k := range kinds() {
		for _, n := range groupSizes {
			for _, when := range takeovers {
				c := &cell{kind: k, size: n, takeover: when, verdicts: map[fence.Verdict]int{}}
				cells = append(cells, c)
				work.Go(func() {
					for i := 0; c.confirmed < need && i < 4*need+10 && len(c.faults) < 3; i++ {
						mine := <-free
						x := &trial{cell: c, client: mine, rival: rival, t: t, n: i, rule: k.variants[i%len(k.variants)]}
						if err := x.run(); err != nil {
							c.faults = append(c.faults, fmt.Errorf("trial %d, %s: %w", i, x, err))
						}
						free <- mine
					}
				})
			}
		}
	}
	work.Wait()
	show(t, cells, time.Since(began))
	for _, c := range cells {
		for _, err := range c.faults {
			t.Errorf("%s, groups of %d, %s: %v", c.kind.name, c.size, c.takeover, err)
		}
		if c.confirmed < need {
			t.Errorf("%s, groups of %d, %s: %d faults confirmed of %d wanted (%d trials more)", c.kind.name, c.size, c.takeover, c.confirmed, need, c.other)
		}
	}
}

func show(t *testing.T, cells []*cell, took time.Duration) {
	testutil.Figure(t, "faults confirmed, and of how many the server had applied the batch; what callers were told, each of which the table confirms")
	head := fmt.Sprintf("%-16s | %5s", "", "group")
	for _, when := range takeovers {
		head += fmt.Sprintf(" | %-34s", when)
	}
	testutil.Figure(t, "%s", head)
	confirmed, told, wrong := 0, 0, 0
	for row := range slices.Chunk(cells, len(takeovers)) {
		line := fmt.Sprintf("%-16s | %5d", row[0].kind.name, row[0].size)
		for _, c := range row {
			var parts []string
			for _, v := range slices.Sorted(maps.Keys(c.verdicts)) {
				parts = append(parts, fmt.Sprintf("%v %d", v, c.verdicts[v]))
				told += c.verdicts[v]
			}
			line += fmt.Sprintf(" | %-34s", fmt.Sprintf("%d (%d): %s", c.confirmed, c.applied, strings.Join(parts, ", ")))
			confirmed += c.confirmed
			wrong += len(c.faults)
		}
		testutil.Figure(t, "%s", line)
	}
	testutil.Figure(t, "%d faults confirmed in %d cells in %v, %d verdicts; %d findings", confirmed, len(cells), took.Round(time.Second), told, wrong)
}

// trial is one group under one fault.
type trial struct {
	*cell
	*client
	rival *client
	t     *testing.T
	n     int
	rule  faultproxy.Rule

	firing *faultproxy.Firing
}

func (x *trial) String() string {
	s := fmt.Sprintf("fate %d, reply %d, after %v", x.rule.Fate, x.rule.Reply, x.rule.After)
	if x.firing == nil {
		return s + ", not hit"
	}
	seen := x.firing.Seen()
	s += fmt.Sprintf(", sent %v, told %v", seen.Sent, seen.Delivered)
	if seen.Response != nil {
		s += fmt.Sprintf(", server answered %+v", *seen.Response)
	}
	return s
}

// limit bounds every wait for something that must come.
const limit = time.Minute

// caller is one of a group.
type caller struct {
	op, effect string
	leaves     bool
	done       chan struct{}
	verdict    fence.Verdict
	err        error
}

func (x *trial) run() error {
	ctx, cancel := context.WithTimeout(x.t.Context(), 2*limit)
	defer cancel()
	id := x.fresh()
	w, err := x.takeOver(ctx, fence.Stamp{Resource: "r", Owner: "old", Token: 1}, id)
	if err != nil {
		return fmt.Errorf("taking over without a fault: %w", err)
	}
	// The group gathers behind a write whose answer is held.
	release := func() {}
	var first sync.WaitGroup
	if x.size > 1 {
		hold := on(id, faultproxy.Rule{Statement: groups, Fate: faultproxy.Forward, Reply: faultproxy.Hold, After: limit})
		held := x.net.Add(hold)
		first.Go(func() { _, _ = w.Write(ctx, "", "first") })
		f, err := held.Next(ctx)
		if err != nil {
			return err
		}
		<-f.Known()
		release = f.Release
		defer held.Remove()
	}
	rule := x.rule
	rule.Statement = groups
	fault := x.net.Add(on(id, rule))
	defer fault.Remove()
	leaver, leave := context.WithCancel(ctx)
	defer leave()
	var saw map[string]int
	before := func() error {
		if x.takeover == "before" {
			saw, err = x.overtake(ctx, id)
		}
		return err
	}
	if x.size == 1 { // which is sent at once
		if err := before(); err != nil {
			return err
		}
	}
	started := time.Now()
	callers := x.start(ctx, leaver, w)
	if x.size > 1 {
		// They are on their way. If not all get there, the trial does not count, and the
		// next one waits longer, though not until the first one gives up waiting.
		time.Sleep(min(20*time.Millisecond<<min(x.other, 10), requestTimeout/2))
		if err := before(); err != nil {
			return err
		}
	}
	release()
	if err := x.await(ctx, fault, callers); err != nil {
		return err
	}
	leave()
	if x.takeover == "during" {
		if saw, err = x.overtake(ctx, id); err != nil {
			return err
		}
	}
	for _, c := range callers {
		select {
		case <-c.done:
		case <-ctx.Done():
			return fmt.Errorf("%s has no verdict after %v", c.effect, time.Since(started))
		}
		if c.verdict == fence.Unknown {
			c.verdict, c.err = w.Settle(ctx, c.err)
		}
	}
	first.Wait()
	if x.takeover == "after" {
		if saw, err = x.overtake(ctx, id); err != nil {
			return err
		}
	}
	var seen faultproxy.Seen
	if x.firing != nil {
		x.firing.Release()
		if seen, err = x.firing.Wait(ctx); err != nil {
			return fmt.Errorf("the proxy: %w", err)
		}
	}
	end, err := x.truth(ctx, id)
	if err != nil {
		return err
	}
	if err := x.agree(callers, saw, end); err != nil {
		return err
	}
	x.count(callers, seen)
	return nil
}

// await waits until the batch is where the fault wants it. There is none if the
// writer has found out before that its token is stale, as it does when the server
// takes longer with the first write than a request may: all have their verdicts then.
func (x *trial) await(ctx context.Context, fault *faultproxy.Fault, callers []*caller) error {
	next, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for _, c := range callers {
			select {
			case <-c.done:
			case <-next.Done():
				return
			}
		}
	}()
	f, err := fault.Next(next)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("no batch came: %w", context.Cause(ctx))
	case err != nil:
		if hits := fault.Firings(); len(hits) > 0 { // at the same moment
			f = hits[0]
			break
		}
		return nil
	}
	x.firing = f
	<-f.Known()
	return nil
}

// start lets the callers of a group write, each an operation in every other trial.
// In every third, some leave.
func (x *trial) start(ctx, leaver context.Context, w *owner) (callers []*caller) {
	var begun sync.WaitGroup
	for i := range x.size {
		c := &caller{effect: fmt.Sprintf("e%d", i), done: make(chan struct{}), leaves: x.n%3 == 2 && i%4 == 1}
		if x.n%2 == 1 {
			c.op = "op-" + c.effect
		}
		ctx := ctx
		if c.leaves {
			ctx = leaver
		}
		callers = append(callers, c)
		begun.Add(1)
		go func() {
			defer close(c.done)
			begun.Done()
			c.verdict, c.err = w.Write(ctx, c.op, c.effect)
		}()
	}
	if x.size > 1 {
		begun.Wait()
	}
	return callers
}

// overtake lets a newer owner take over, read, and write, in every other trial so
// often that the old one's columns are written over. It returns what was read.
func (x *trial) overtake(ctx context.Context, id string) (map[string]int, error) {
	w, err := x.rival.takeOver(ctx, fence.Stamp{Resource: "r", Owner: "new", Token: 2}, id)
	if err != nil {
		return nil, fmt.Errorf("the newer owner: %w", err)
	}
	saw, err := x.rival.truth(ctx, id)
	if err != nil {
		return nil, err
	}
	for i := range 1 + 2*(x.n/2%2) {
		if v, err := w.Write(ctx, "", fmt.Sprintf("new%d", i)); v != fence.Accepted {
			return nil, fmt.Errorf("the newer owner's write: %v, %w", v, err)
		}
	}
	return saw, nil
}

// agree compares what callers were told, and what the newer owner read, with what is
// there in the end.
func (x *trial) agree(callers []*caller, saw, end map[string]int) error {
	for _, c := range callers {
		n := end[c.effect]
		stale := (*fence.StaleError)(nil)
		errors.As(c.err, &stale)
		switch {
		case n > 1,
			c.verdict == fence.Accepted && n != 1,
			(c.verdict == fence.Stale || c.verdict == fence.NotApplied) && n != 0,
			c.verdict == fence.Duplicate,
			stale != nil && stale.Applied == ownership.Applied && n == 0,
			c.verdict == fence.Stale && (stale == nil || stale.Current != 2 || stale.Token != 1),
			c.verdict == fence.Stale && x.takeover == "no takeover":
			return fmt.Errorf("%s was told %v, %w, and took effect %d times", c.effect, c.verdict, c.err, n)
		case c.verdict == fence.Unknown && (c.op != "" || x.takeover == "no takeover" || x.takeover == "after"):
			return fmt.Errorf("%s was not settled: %w", c.effect, c.err)
		}
		if saw != nil && saw[c.effect] != n {
			return fmt.Errorf("%s took effect %d times in the end, and %d when the newer owner read", c.effect, n, saw[c.effect])
		}
	}
	return nil
}

// count takes a trial into the table, if its fault is confirmed and hit the group.
func (x *trial) count(callers []*caller, seen faultproxy.Seen) {
	if x.firing == nil {
		x.other++
		return
	}
	size := 0
	for _, st := range x.firing.Request.Statements {
		if strings.Contains(st.Text, "SET times") {
			size++
		}
	}
	confirmed := seen.Err == nil && size == x.size
	switch x.rule.Fate {
	case faultproxy.Withhold, faultproxy.Torn:
		confirmed = confirmed && !seen.Sent
	default:
		confirmed = confirmed && seen.Response != nil && seen.Response.Code == 0
	}
	if !confirmed {
		x.other++
		return
	}
	x.confirmed++
	if seen.Response != nil && seen.Response.Applied {
		x.applied++
	}
	for _, c := range callers {
		x.verdicts[c.verdict]++
	}
}
