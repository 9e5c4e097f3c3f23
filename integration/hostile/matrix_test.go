package hostile_test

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

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// requestTimeout is the clients' own. On a busy machine newBed raises it; what is
// slower even then is unknown, and is resolved like the rest.
var requestTimeout = 500 * time.Millisecond

// kind is a kind of fault. Trials take its variants in turn. What is held for a
// time is let go about when the client has given up or a little later (see run),
// so that it arrives while the operation is being resolved. What is held without
// one is let go when the outcome is known, and, where there is a successor, when
// that one has the resource.
type kind struct {
	name     string
	cancels  bool // the caller's context, as soon as the request is where the rule wants it
	variants []faultproxy.Rule
}

func kinds() []kind {
	const (
		forward, withhold, late, torn        = faultproxy.Forward, faultproxy.Withhold, faultproxy.Late, faultproxy.Torn
		drop, hold, swap, cut, tear, failure = faultproxy.Drop, faultproxy.Hold, faultproxy.Swap, faultproxy.Cut, faultproxy.Tear, faultproxy.Fail
	)
	const soon = time.Millisecond
	failing := func(f faultproxy.Failure) []faultproxy.Rule {
		return []faultproxy.Rule{
			{Fate: forward, Reply: failure, Failure: f},
			{Fate: withhold, Reply: failure, Failure: f},
			{Fate: late, Reply: failure, Failure: f, After: soon},
			{Fate: late, Reply: failure, Failure: f},
		}
	}
	return []kind{
		{"dropped response", false, []faultproxy.Rule{{Fate: forward, Reply: drop}}},
		{"held response", false, []faultproxy.Rule{{Fate: forward, Reply: hold, After: requestTimeout}, {Fate: forward, Reply: hold}}},
		{"cut before sending", false, []faultproxy.Rule{{Fate: withhold, Reply: cut}}},
		{"cut after sending", false, []faultproxy.Rule{{Fate: forward, Reply: cut}}},
		{"cut within a frame", false, []faultproxy.Rule{{Fate: torn}, {Fate: forward, Reply: tear}}},
		{"late arrival", false, []faultproxy.Rule{
			{Fate: late, Reply: drop, After: requestTimeout}, {Fate: late, Reply: drop},
			{Fate: late, Reply: cut, After: soon}, {Fate: late, Reply: cut},
		}},
		{"server timeout", false, append(failing(faultproxy.Timeout), faultproxy.Rule{Fate: forward, Reply: failure, Failure: faultproxy.WriteTimeout})},
		{"server overloaded", false, failing(faultproxy.Overloaded)},
		{"server unavailable", false, failing(faultproxy.Unavailable)},
		{"context cancelled", true, []faultproxy.Rule{
			{Fate: forward, Reply: hold}, {Fate: late, Reply: drop, After: soon}, {Fate: withhold, Reply: drop}, {Fate: late, Reply: drop},
		}},
	}
}

// matrix is one run over all operations and kinds of faults.
type matrix struct {
	*bed
	rivals [2]*owner // by bucket rule, past the proxies
	fence  *cassandra.Fence
	need   int // confirmed faults in each cell
}

// cell is one operation under one kind of fault, by a client of its own.
type cell struct {
	*matrix
	w      *world
	op     operation
	kind   kind
	owners [2]*owner
	fence  *cassandra.Fence // through the proxies
	token  ownership.Token  // last one used on the user's table

	confirmed, other int            // trials
	applied          int            // of those confirmed, what the server had carried out
	results          map[string]int // of those confirmed
	faults           []error
}

func TestMatrix(t *testing.T) {
	cluster.FullOnly(t)
	m := &matrix{bed: newBed(t), need: 20}
	long := ownership.Timing{TTL: time.Minute, RequestTimeout: 2 * time.Second}
	for i, cfg := range []cassandra.Config{m.single, m.shared} {
		m.rivals[i] = own(t, m.direct, cfg, "rival", long)
		defer m.rivals[i].Close(context.Background()) // bounded by Drain
	}
	var err error
	if m.fence, err = cassandra.NewFence(t.Context(), m.direct, cassandra.FenceConfig{Keyspace: m.single.Keyspace, Table: userTable}); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	var cells []*cell
	var work sync.WaitGroup
	places := make(chan struct{}, 16)
	for _, k := range kinds() {
		for _, op := range operations() {
			if k.cancels && op.noCaller {
				continue
			}
			c := &cell{matrix: m, op: op, kind: k, results: map[string]int{}}
			cells = append(cells, c)
			work.Go(func() {
				places <- struct{}{}
				defer func() { <-places }()
				c.run(t)
			})
		}
	}
	work.Wait()
	m.print(t, cells, time.Since(began))
	for _, c := range cells {
		for _, err := range c.faults {
			t.Errorf("%s, %s: %v", c.op.name, c.kind.name, err)
		}
		if c.confirmed < m.need {
			t.Errorf("%s, %s: %d faults confirmed of %d wanted (%d trials more)", c.op.name, c.kind.name, c.confirmed, m.need, c.other)
		}
	}
}

func (m *matrix) print(t *testing.T, cells []*cell, took time.Duration) {
	byOp := map[string]map[string]*cell{}
	total, wrong := 0, 0
	for _, c := range cells {
		if byOp[c.op.name] == nil {
			byOp[c.op.name] = map[string]*cell{}
		}
		byOp[c.op.name][c.kind.name] = c
		total += c.confirmed
		wrong += len(c.faults)
	}
	line := fmt.Sprintf("%-12s", "")
	for _, k := range kinds() {
		line += fmt.Sprintf(" | %18s", k.name)
	}
	testutil.Figure(t, "faults confirmed, and of how many the server had applied the request; each ended in one result, which the table confirms")
	testutil.Figure(t, "%s", line)
	for _, op := range operations() {
		line := fmt.Sprintf("%-12s", op.name)
		results := map[string]int{}
		for _, k := range kinds() {
			c := byOp[op.name][k.name]
			if c == nil {
				line += fmt.Sprintf(" | %18s", "-")
				continue
			}
			line += fmt.Sprintf(" | %18s", fmt.Sprintf("%d (%d applied)", c.confirmed, c.applied))
			for r, n := range c.results {
				results[r] += n
			}
		}
		var parts []string
		for _, r := range slices.Sorted(maps.Keys(results)) {
			parts = append(parts, fmt.Sprintf("%s %d", r, results[r]))
		}
		testutil.Figure(t, "%s | %s", line, strings.Join(parts, ", "))
	}
	testutil.Figure(t, "%d faults confirmed in %d cells in %v; %d findings", total, len(cells), took.Round(time.Second), wrong)
}

// run makes trials until enough faults are confirmed.
func (c *cell) run(t *testing.T) {
	c.w = c.world(t, nil)
	defer c.w.net.Close() // what it held goes with it
	defer c.w.session.Close()
	defer func() {
		for _, o := range c.owners {
			if o == nil {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			if err := o.Close(ctx); err != nil {
				c.faults = append(c.faults, fmt.Errorf("closing in the end: %w", err))
			}
			cancel()
		}
	}()
	var why error
	if err := until(t.Context(), "the fence is there", func() (bool, error) { // on a busy machine a look can take longer than a request may
		c.fence, why = cassandra.NewFence(t.Context(), c.w.session, cassandra.FenceConfig{
			Keyspace: c.single.Keyspace, Table: userTable, RequestTimeout: requestTimeout})
		return why == nil, nil
	}); err != nil {
		c.faults = append(c.faults, errors.Join(err, why))
		return
	}
	for n := 0; c.confirmed < c.need && n < 3*c.need+10 && len(c.faults) < 5; n++ {
		x := &trial{cell: c, t: t, n: n, rule: c.kind.variants[n%len(c.kind.variants)], variant: n % 2}
		if x.rule.After > 0 {
			x.rule.After += time.Duration(n*7%50) * time.Millisecond
		}
		result, err := c.op.try(x)
		switch {
		case err != nil:
			c.faults = append(c.faults, fmt.Errorf("trial %d, %s: %w", n, x.describe(), err))
		case x.confirmed:
			c.confirmed++
			if r := x.firing.Seen().Response; r != nil && r.Applied {
				c.applied++
			}
			c.results[result]++
		default:
			c.other++
		}
	}
}

// trial is one operation under one fault.
type trial struct {
	*cell
	t       *testing.T
	n       int
	rule    faultproxy.Rule
	variant int // of the bucket rule

	firing    *faultproxy.Firing
	confirmed bool
}

// describe is for findings.
func (x *trial) describe() string {
	s := fmt.Sprintf("fate %d, reply %d, after %v, bucket rule %d", x.rule.Fate, x.rule.Reply, x.rule.After, x.variant)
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

// config is that of the trial's bucket rule.
func (x *trial) config() cassandra.Config {
	return []cassandra.Config{x.single, x.shared}[x.variant]
}

func (x *trial) rival() *owner { return x.rivals[x.variant] }

func (x *trial) name() string {
	return strings.ReplaceAll(fmt.Sprintf("%s-%s-%s-%d", x.id, x.op.name, x.kind.name, x.n), " ", "-")
}

// timing keeps sessions alive through everything that is not a trial of renewals.
func timing() ownership.Timing {
	return ownership.Timing{TTL: time.Minute, RequestTimeout: requestTimeout}
}

// owner returns the cell's Ownership for the trial's bucket rule, with its session
// open.
func (x *trial) owner() (*owner, error) {
	if o := x.owners[x.variant]; o != nil {
		return o, nil
	}
	o := own(x.t, x.w.session, x.config(), "owner", timing())
	x.owners[x.variant] = o
	tn, err := x.acquire(o, x.name()+"-warm")
	if err != nil {
		return nil, err
	}
	return o, x.release(tn)
}

// acquire and release are the harness's own steps, on which no fault lies.
func (x *trial) acquire(o *owner, resource string) (*ownership.Tenure, error) {
	ctx, cancel := context.WithTimeout(x.t.Context(), limit)
	defer cancel()
	tn, err := o.Acquire(ctx, resource)
	if err != nil {
		return nil, fmt.Errorf("without a fault: %w", err)
	}
	return tn, nil
}

func (x *trial) release(tn *ownership.Tenure) error {
	ctx, cancel := context.WithTimeout(x.t.Context(), limit)
	defer cancel()
	if err := tn.Release(ctx); err != nil {
		return fmt.Errorf("without a fault: %w", err)
	}
	return nil
}

// strike puts the fault on the requests that match and carries the operation out.
// result is what the operation returned; err is not nil if it hangs.
func (x *trial) strike(match faultproxy.Rule, op func(context.Context) error) (result, err error) {
	rule := x.rule
	rule.Table, rule.Statement, rule.Nth, rule.Conditional = match.Table, match.Statement, match.Nth, true
	fault := x.w.net.Add(rule)
	defer fault.Remove()
	ctx, cancel := context.WithTimeout(x.t.Context(), limit-15*time.Second)
	defer cancel()
	returned := make(chan error, 1)
	go func() { returned <- op(ctx) }()
	if x.kind.cancels {
		go func() {
			if f, err := fault.Next(ctx); err == nil {
				<-f.Known()
				cancel()
			}
		}()
	}
	hang := time.NewTimer(limit)
	defer hang.Stop()
	select {
	case result = <-returned:
	case <-hang.C:
		return nil, fmt.Errorf("%w: the call has not returned %v after its context ended", errHang, 15*time.Second)
	}
	if hits := fault.Firings(); len(hits) > 0 {
		x.firing = hits[0]
	}
	return result, nil
}

// land lets go what is held, waits until nothing more happens to the request, and
// sees whether the fault is confirmed: whether what was to reach the server did,
// and was carried out there.
func (x *trial) land() error {
	if x.firing == nil {
		return nil
	}
	x.firing.Release()
	ctx, cancel := context.WithTimeout(x.t.Context(), limit)
	defer cancel()
	seen, err := x.firing.Wait(ctx)
	if err != nil {
		return fmt.Errorf("the proxy: %w", err)
	}
	switch x.rule.Fate {
	case faultproxy.Withhold, faultproxy.Torn:
		x.confirmed = seen.Err == nil && !seen.Sent
	default:
		x.confirmed = seen.Err == nil && seen.Response != nil && seen.Response.Code == 0
	}
	return nil
}

// rivalry lets the rival try to get the resource, until it does or is refused
// because somebody holds it.
func (x *trial) rivalry(resource string) (*ownership.Tenure, *ownership.HeldError, error) {
	ctx, cancel := context.WithTimeout(x.t.Context(), limit)
	defer cancel()
	for {
		tn, err := x.rival().TryAcquire(ctx, resource)
		held := (*ownership.HeldError)(nil)
		switch {
		case err == nil:
			return tn, nil, nil
		case errors.As(err, &held):
			return nil, held, nil
		case ctx.Err() != nil:
			return nil, nil, fmt.Errorf("the rival: %w", err)
		}
	}
}
