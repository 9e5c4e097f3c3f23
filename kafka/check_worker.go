package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// workerChecks has the results of the checks of a Worker.
type workerChecks struct {
	report        Report
	inspectErr    error
	missing       missingACLs
	aclErr        error
	deadLetterErr error
}

// check runs the checks of New and of a Worker. It returns the missing ACLs of a Worker that can work without them.
// matched are the topics that match its pattern.
func (w *Worker) check(ctx context.Context, group Config, matched []string, opts []kgo.Opt) (Report, missingACLs, error) {
	cl := w.client.Kgo
	needs := w.cfg.needs(group, matched, kclient.ProducerOf(opts).Topic)
	c := w.checkOnce(ctx, group, needs)
	checkErr := errors.Join(c.report.Err(), c.inspectErr)
	// The Worker's client repeats few requests, and an unanswered check must not pass.
	unanswered := kclient.IsUnanswered(c.inspectErr) || c.aclErr != nil
	if unanswered {
		c.report, checkErr = checkStartup(ctx, group, opts)
	}
	denied := errors.Is(checkErr, kerr.TopicAuthorizationFailed) // That error names only one of the missing ACLs.
	if checkErr != nil && !denied {
		return Report{}, nil, checkErr
	}
	if unanswered {
		c.missing = findMissingACLs(ctx, cl, needs.all())
		c.deadLetterErr = w.checkDeadLetterTopic(ctx)
	}
	if needs.cannotWork(c.missing) && retry.Sleep(ctx, aclDelay) == nil {
		c.missing = findMissingACLs(ctx, cl, needs.all())
		c.deadLetterErr = w.checkDeadLetterTopic(ctx)
	}
	switch {
	case needs.cannotWork(c.missing), denied && len(c.missing) > 0:
		return Report{}, nil, c.missing.asError()
	case c.deadLetterErr != nil && len(c.missing) > 0:
		return Report{}, nil, errors.Join(c.deadLetterErr, c.missing.asError())
	}
	return c.report, c.missing, errors.Join(checkErr, c.deadLetterErr)
}

// checkOnce runs all checks concurrently, on connections that the Worker needs anyway.
func (w *Worker) checkOnce(ctx context.Context, group Config, needs workerNeeds) (c workerChecks) {
	var all sync.WaitGroup
	all.Go(func() {
		c.report, c.inspectErr = inspectWith(ctx, kadm.NewClient(w.client.Kgo), group, startupWarnings)
	})
	all.Go(func() { c.missing, c.aclErr = checkNeeds(ctx, w.client.Kgo, needs.all()) })
	all.Go(func() { c.deadLetterErr = w.checkDeadLetterTopic(ctx) })
	all.Wait()
	return c
}

// checkDeadLetterTopic names the topic to the fence, and finds a missing topic or ACL before the first bad record does. A topic
// that was just created may need a moment to reach every broker.
func (w *Worker) checkDeadLetterTopic(ctx context.Context) error {
	topic := w.cfg.DeadLetterTopic
	if topic == "" {
		return nil
	}
	w.fence.SetDeadLetterTopic(topic)
	deadline := time.Now().Add(w.client.Timeout / 2)
	for backoff := txnclient.Backoff(); ; {
		_, err := w.client.Partitions(ctx, topic, 0)
		if !errors.Is(err, ownership.ErrInvalid) && txnclient.Classify(err) != txnclient.Rejected {
			return w.checkNotCompacted(ctx, topic)
		}
		if time.Now().After(deadline) || backoff.Wait(ctx) != nil {
			return fmt.Errorf("WorkerConfig.DeadLetterTopic: %w", err)
		}
	}
}

// checkNotCompacted accepts a topic whose settings cannot be read, because producers need no ACL for that.
func (w *Worker) checkNotCompacted(ctx context.Context, topic string) error {
	settings, _ := kclient.DescribeSettings(ctx, kadm.NewClient(w.client.Kgo), topic)
	policy := settings[kclient.CleanupPolicy]
	if !strings.Contains(policy, "compact") {
		return nil
	}
	const rule = "must be delete for WorkerConfig.DeadLetterTopic, because compaction would keep only the last dead letter of each key"
	return ownership.Invalid("topic "+topic+": "+kclient.CleanupPolicy, policy, rule, "change the setting, or use another topic")
}
