// Package metrics records Tenure's events with the OpenTelemetry API. Create one [Hook] per process, and add it to the
// Hooks of every ownership, fence, journal, Worker and sink. docs/reference/metrics.md lists the metrics. In this directory,
// alerts.yaml has Prometheus alert rules, and dashboard.json is a Grafana dashboard.
//
// No label contains an owner, token or error text, and only 100 names of sets, groups and jobs, 100 names of owned
// resources, 100 quarantined resources and the timers of 100 partitions appear, so the number of series is bounded.
package metrics

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Hook is an [ownership.Hook] that records metrics. It is safe for concurrent use.
type Hook struct {
	transitions, unknown, troubles     metric.Int64Counter
	throttles                          metric.Int64Counter
	claims, renewals, writes, restores metric.Float64Histogram
	verdicts                           [len(verdictLabels)]atomic.Int64 // Cheaper than a counter on the write path.
	held                               atomic.Int64

	mu          sync.Mutex
	names       map[string]bool // Label values that the user chose.
	balance     map[setMember]shard.BalanceEvent
	lag         partitionGauge
	restoring   partitionGauge
	stateBytes  partitionGauge
	timerDelay  partitionGauge
	groups      map[string]groupSample
	due         map[jobReplica]schedule.DueEvent
	quarantined map[string]time.Time // The last report, by resource.
	tenures     map[*ownership.Tenure]liveTenure
	ownedNames  map[string]time.Time // When each label of tenure.owned was last reported.

	hookAccess
}

var latencyBuckets = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// New returns a hook that records to provider.
func New(provider metric.MeterProvider) (*Hook, error) {
	if provider == nil {
		return nil, ownership.Invalid("provider", "nil", "must not be nil", "pass otel.GetMeterProvider()")
	}
	meter := provider.Meter("github.com/tenure-go/tenure")
	var errs []error
	counter := func(name, help string) metric.Int64Counter {
		c, err := meter.Int64Counter(name, metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	latency := func(name, help string) metric.Float64Histogram {
		h, err := meter.Float64Histogram(name, metric.WithDescription(help), metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(latencyBuckets...))
		errs = append(errs, err)
		return h
	}
	gauge := func(name, help string, observe metric.Int64Callback) {
		_, err := meter.Int64ObservableGauge(name, metric.WithDescription(help), metric.WithInt64Callback(observe))
		errs = append(errs, err)
	}
	seconds := func(name, help string, observe metric.Int64Callback) {
		_, err := meter.Int64ObservableGauge(name, metric.WithDescription(help), metric.WithUnit("s"), metric.WithInt64Callback(observe))
		errs = append(errs, err)
	}
	h := &Hook{
		transitions: counter("tenure.transitions", "State changes of tenures."),
		unknown:     counter("tenure.unknown_outcomes", "Requests whose outcome was unknown at first."),
		troubles:    counter("tenure.troubles", "Retried errors, warnings and rejected records."),
		throttles:   counter("tenure.throttles", "Reports that a quota delays writes, at most one a minute for each client."),
		claims:      latency("tenure.claim.duration", "Latency of claims."),
		renewals:    latency("tenure.renewal.duration", "Latency of session renewals."),
		writes:      latency("tenure.write.duration", "Latency of fenced writes."),
		names:       map[string]bool{}, balance: map[setMember]shard.BalanceEvent{}, lag: partitionGauge{},
		restoring:  partitionGauge{},
		stateBytes: partitionGauge{},
		timerDelay: partitionGauge{},
		restores:   latency("tenure.restore.duration", "Time to read the state of a partition."),
	}
	*access.Of(&h.hookAccess) = lockTimes{
		waits: latency("tenure.lock.wait.duration", "Time that calls of WithLock, TryWithLock and WithLocks wait for their locks."),
		holds: latency("tenure.lock.hold.duration", "Time that the functions of those calls run."),
	}
	h.quarantined = map[string]time.Time{}
	h.groups = map[string]groupSample{}
	h.due = map[jobReplica]schedule.DueEvent{}
	h.tenures = map[*ownership.Tenure]liveTenure{}
	h.ownedNames = map[string]time.Time{}
	gauge("tenure.held", "Tenures in state Held.", h.observeHeld)
	gauge("tenure.owned", "Tenures in state Held, by lock, shard set or topic.", h.observeOwned)
	gauge("tenure.shard.imbalance", "Shards that members own beyond their targets.", h.observeSets(func(e shard.BalanceEvent) int { return e.Surplus }))
	gauge("tenure.shard.unowned", "Shards without a live owner.", h.observeSets(func(e shard.BalanceEvent) int { return e.Unowned }))
	gauge("tenure.shard.not_running", "Shards whose work does not run, by state.", h.observeNotRunning)
	gauge("tenure.sink.lag", "Offsets that this process's partitions are behind.", h.observeGroups(h.lag))
	gauge("tenure.restore.remaining", "Offsets of the changelog that the running restores have not read.", h.observeGroups(h.restoring))
	gauge("tenure.state.bytes", "Size of the state, as MaxStateBytes counts it.", h.observeGroups(h.stateBytes))
	gauge("tenure.quarantined", "Partitions and shards that are held back because they crash their process.", h.observeQuarantined)
	gauge("tenure.job.paused", "Whether an operator has paused a scheduled job.", h.observePaused)
	gauge("tenure.group.lag", "Offsets that the whole consumer group is behind.", h.observeGroupLag)
	seconds("tenure.group.stalled", "The longest time for which a partition with waiting records has not advanced.", h.observeStalled)
	seconds("tenure.timer.delay", "How long the earliest timer of a partition is overdue.", h.observeTimerDelays)
	seconds("tenure.job.overdue", "How long a scheduled job has been due without completing.", h.observeOverdue)
	_, err := meter.Float64ObservableGauge("tenure.lease.margin", metric.WithDescription("Time until the earliest safe deadline of this process's tenures."),
		metric.WithUnit("s"), metric.WithFloat64Callback(h.observeMargin))
	errs = append(errs, err)
	_, err = meter.Int64ObservableCounter("tenure.verdicts", metric.WithDescription("Verdicts of fenced writes and takeovers."), metric.WithInt64Callback(h.observeVerdicts))
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, fmt.Errorf("metrics.New: %w", err)
	}
	// Prometheus sees a counter's first increase only if the series already exists.
	ctx := context.Background()
	for _, kind := range troubleKinds {
		h.troubles.Add(ctx, 0, kindLabel(kind))
	}
	h.throttles.Add(ctx, 0)
	for _, c := range causes {
		h.transitions.Add(ctx, 0, transitionLabels(ownership.Lost, c.err))
	}
	for _, op := range operations {
		h.unknown.Add(ctx, 0, operationLabel(op))
	}
	return h, nil
}

// OnTransition implements [ownership.HookTransition].
func (h *Hook) OnTransition(e ownership.Transition) {
	h.transitions.Add(context.Background(), 1, transitionLabels(e.To, e.Cause))
	h.trackTenure(e)
	if e.To == ownership.Held {
		h.held.Add(1)
	}
	if e.From == ownership.Held {
		h.held.Add(-1)
	}
	if e.To.Terminal() {
		h.forgetSamples(e.Tenure.Resource())
	}
}

// OnClaim implements [ownership.HookClaim].
func (h *Hook) OnClaim(e ownership.ClaimEvent) {
	h.claims.Record(context.Background(), e.Latency.Seconds(), outcomeLabel(e.Outcome))
}

// OnRenewal implements [ownership.HookRenewal].
func (h *Hook) OnRenewal(e ownership.RenewalEvent) {
	h.renewals.Record(context.Background(), e.Latency.Seconds(), outcomeLabel(e.Outcome))
}

// OnUnknown implements [ownership.HookUnknown].
func (h *Hook) OnUnknown(e ownership.UnknownEvent) {
	if e.Resolved == ownership.Unknown {
		h.unknown.Add(context.Background(), 1, operationLabel(e.Op))
	}
}

// OnTrouble implements [ownership.HookTrouble].
func (h *Hook) OnTrouble(e ownership.TroubleEvent) {
	h.troubles.Add(context.Background(), 1, kindLabel(e.Kind))
	if errors.Is(e.Err, ownership.ErrQuarantined) {
		h.noteQuarantined(e.Resource)
	}
	if errors.Is(e.Err, ownership.ErrThrottled) {
		h.throttles.Add(context.Background(), 1)
	}
}

// OnVerdict implements [fence.HookVerdict].
func (h *Hook) OnVerdict(e fence.VerdictEvent) {
	h.verdicts[verdictOf(e)].Add(1)
	if e.Latency > 0 {
		h.writes.Record(context.Background(), e.Latency.Seconds())
	}
}

func (h *Hook) observeVerdicts(_ context.Context, o metric.Int64Observer) error {
	for i, label := range verdictLabels {
		o.Observe(h.verdicts[i].Load(), metric.WithAttributes(attribute.String("verdict", label)))
	}
	return nil
}

func (h *Hook) observeHeld(_ context.Context, o metric.Int64Observer) error {
	o.Observe(h.held.Load())
	return nil
}
