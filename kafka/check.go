package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// Severity says whether a [Finding] prevents startup.
type Severity uint8

const (
	// Warning marks a risk to availability, or one that only the cluster's operators can remove. [New] starts and reports it to OnTrouble.
	Warning Severity = iota + 1
	// Error marks a setup that is unsafe or cannot work. [New] refuses it.
	Error
)

// String returns "warning" or "error".
func (s Severity) String() string {
	if s == Warning {
		return "warning"
	}
	return "error"
}

// Finding is one problem with the topics, brokers or group. It is an error that matches [ownership.ErrInvalid].
type Finding struct {
	Severity Severity
	// InvalidError names the setting, its value, the rule and the remedy.
	*ownership.InvalidError
}

// Unwrap returns the InvalidError.
func (f Finding) Unwrap() error { return f.InvalidError }

// Is matches [ErrGroupConverted] if that is the problem.
func (f Finding) Is(target error) bool {
	if f.InvalidError == nil {
		return false
	}
	if target == kafkaname.ErrMissingTopic {
		return f.Value == kclient.MissingTopic
	}
	if target == errNoClaimsTopic {
		return f.Remedy == remedyNoClaimsTopic
	}
	return target == ErrGroupConverted && f.Rule == ruleClassicProtocol
}

// Report is the result of [Inspect].
type Report struct {
	// Findings are the problems found, errors first.
	Findings []Finding
	// Unchecked says what could not be checked, and why.
	Unchecked []string
}

// Err joins the findings of severity Error, or returns nil.
func (r Report) Err() error {
	var errs []error
	for _, f := range r.Findings {
		if f.Severity == Error {
			errs = append(errs, f)
		}
	}
	return errors.Join(errs...)
}

// String returns one line for each finding and each unchecked item.
func (r Report) String() string {
	var b strings.Builder
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%s: %s\n", f.Severity, f.Error())
	}
	for _, u := range r.Unchecked {
		fmt.Fprintln(&b, "not checked: "+u)
	}
	return b.String()
}

func (r *Report) add(s Severity, field string, value any, rule, remedy string) {
	r.Findings = append(r.Findings, Finding{s, &ownership.InvalidError{Field: field, Value: fmt.Sprint(value), Rule: rule, Remedy: remedy}})
}

// Inspect compares cfg with the claims topic, the owned topics and the brokers' timeouts. It warns of internal topics
// that can lose records, and of group members that do not use Tenure. It changes nothing.
//
// An error means that cfg or opts are invalid or that the cluster did not answer. An unsafe cluster causes no error, so the caller
// must also test [Report.Err].
func Inspect(ctx context.Context, cfg Config, opts ...kgo.Opt) (Report, error) {
	cfg = cfg.withDefaults()
	r, err := inspect(ctx, cfg, opts, everything)
	if err == nil {
		err = r.inspectGroup(ctx, cfg, opts)
	}
	if err != nil {
		return r, fmt.Errorf("kafka.Inspect: %w", err)
	}
	return r, nil
}

// CheckSink returns the findings that would keep a sink from starting, or the error of a failed request. It creates nothing.
func (workerInternals) CheckSink(ctx context.Context, cfg Config, opts ...kgo.Opt) error {
	cfg = cfg.withDefaults()
	r, err := inspect(ctx, cfg, opts, onlyErrors)
	missing := slices.IndexFunc(r.Findings, func(f Finding) bool { return f.Is(errNoClaimsTopic) })
	if missing >= 0 {
		r.Findings = slices.Delete(r.Findings, missing, missing+1)
		err = errors.Join(err, withAdmin(ctx, cfg, nil, opts, func(admin *kadm.Client) error {
			return checkNoMembers(ctx, admin, cfg, opts)
		}))
	}
	return errors.Join(r.Err(), err)
}

// checkDepth says which results the caller of inspect needs.
type checkDepth uint8

const (
	onlyErrors      checkDepth = iota // For CheckSink.
	startupWarnings                   // For New.
	everything                        // For Inspect.
)

func inspect(ctx context.Context, cfg Config, opts []kgo.Opt, depth checkDepth) (r Report, err error) {
	err = withAdmin(ctx, cfg, cfg.validate(), opts, func(admin *kadm.Client) (err error) {
		r, err = inspectWith(ctx, admin, cfg, depth)
		return err
	})
	return r, err
}

// inspectWith runs the checks concurrently, once a first request has shown that the client can connect.
func inspectWith(ctx context.Context, admin *kadm.Client, cfg Config, depth checkDepth) (Report, error) {
	listed, err := admin.ListBrokers(ctx)
	if err != nil {
		return Report{}, fmt.Errorf("listing the brokers: %w", kclient.WithRemedy(err))
	}
	var claims, topics, brokers Report
	var claimsErr, topicsErr, brokersErr error
	var checks sync.WaitGroup
	checks.Go(func() { _, claimsErr = claims.inspectClaimsTopic(ctx, admin, cfg) })
	checks.Go(func() { topicsErr = topics.inspectOwnedTopics(ctx, admin, cfg) })
	checks.Go(func() { brokersErr = brokers.inspectBrokers(ctx, admin, cfg, listed.NodeIDs(), depth) })
	checks.Wait()
	r := Report{
		Findings:  slices.Concat(claims.Findings, topics.Findings, brokers.Findings),
		Unchecked: slices.Concat(claims.Unchecked, topics.Unchecked, brokers.Unchecked),
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return r, cmp.Or(claimsErr, topicsErr, brokersErr, context.Cause(ctx))
}

func (r *Report) inspectOwnedTopics(ctx context.Context, admin *kadm.Client, cfg Config) error {
	if cfg.queueMode() {
		return nil
	}
	r.checkDrain(cfg)
	if cfg.TopicPattern != "" {
		return r.inspectPattern(ctx, admin, cfg)
	}
	topics, err := admin.ListTopicsWithInternal(ctx, cfg.Topics...)
	if err != nil {
		return fmt.Errorf("describing the topics: %w", kclient.WithACL(err, cfg.ownedTopicsACL()))
	}
	return r.checkOwnedTopics(cfg, topics)
}

func (r *Report) checkDrain(cfg Config) {
	if drain := slotgroup.RevokeDrain(cfg.Timing, cfg.RebalanceTimeout); drain < cfg.Timing.Drain {
		r.add(Warning, "Config.RebalanceTimeout", cfg.RebalanceTimeout,
			fmt.Sprintf("must be at least Timing.TTL + Timing.Drain = %v, or work has only %v to drain in a rebalance", rebalanceTimeoutFor(cfg.Timing), drain),
			"raise it, leave it 0, or lower Timing.Drain")
	}
}

func (c Config) ownedTopicsACL() string {
	if c.Slots > 0 {
		return "Describe on topic " + c.slotsTopic()
	}
	return fmt.Sprintf("Read on topic %.500s", strings.Join(c.Topics, ", "))
}
