package kafka

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/acl"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership"
)

// aclDelay is the time that a new ACL gets to reach every broker, before its absence fails a start.
const aclDelay = time.Second

// maxACLChecks limits how long brokers that do not answer can delay a start.
const maxACLChecks = 5

// A need is a permission that a Worker or Fence uses.
type need struct {
	acl.Permission
	grant string // The ACL to grant.
}

func readTopic(topic, purpose string) need {
	return need{acl.ReadTopic(topic), "Read on topic " + topic + purpose}
}

func writeTopic(topic, purpose string) need {
	return need{acl.WriteTopic(topic), "Write on topic " + topic + purpose}
}

func readOutput(topic string) need { return readTopic(topic, " (to confirm transactions)") }

func outputNeeds(topic string) []need {
	if topic == "" {
		return nil
	}
	return []need{writeTopic(topic, " (for output)"), readOutput(topic)}
}

// transactionNeeds has one transactional id for each topic, which stands for the others.
func (c Config) transactionNeeds() (needs []need) {
	prefix := c.Group + "/"
	grant := "Write on transactional ids with the prefix " + prefix
	if c.queueMode() {
		return []need{{acl.WriteTransactionalID(prefix), grant + " (unless each id has its own ACL)"}}
	}
	for _, topic := range c.Topics {
		needs = append(needs, need{acl.WriteTransactionalID(prefix + slotname.Join(topic, 0)), grant})
	}
	return needs
}

func (c Config) memberNeeds() []need {
	needs := []need{readTopic(c.ClaimsTopic, ""), writeTopic(c.ClaimsTopic, "")}
	if !c.queueMode() { // Each session has a group of its own, which New has already joined.
		needs = append(needs, need{acl.ReadGroup(c.Group), "Read on group " + c.Group})
	}
	return needs
}

// missingACLs are the needs that the brokers deny.
type missingACLs []need

// asError returns the error or warning that names them all.
func (m missingACLs) asError() error {
	e := &aclError{}
	for _, n := range m {
		e.grants = append(e.grants, n.grant)
		e.refusals = append(e.refusals, n.Refusal())
	}
	e.grants = slices.Compact(e.grants)
	return e
}

type aclError struct {
	grants   []string
	refusals []error // What the denied requests would return.
}

func (e *aclError) Error() string {
	return "the brokers deny permissions; grant the ACLs " + strings.Join(e.grants, ", ")
}

func (e *aclError) Unwrap() []error { return e.refusals }

func (m missingACLs) has(n need) bool { return slices.Contains(m, n) }

func (m missingACLs) hasAll(needs []need) bool {
	return len(needs) > 0 && !slices.ContainsFunc(needs, func(n need) bool { return !m.has(n) })
}

// findMissingACLs repeats a check that a busy broker has not answered, because silence would pass for a permission.
func findMissingACLs(ctx context.Context, cl *kgo.Client, needs []need) (missing missingACLs) {
	for range maxACLChecks {
		var err error
		missing, err = checkNeeds(ctx, cl, needs)
		if err == nil || retry.Sleep(ctx, aclDelay/4) != nil {
			break
		}
	}
	return missing
}

// checkNeeds can return a part of the missing ACLs with an error.
func checkNeeds(ctx context.Context, cl *kgo.Client, needs []need) (missingACLs, error) {
	var wanted []acl.Permission
	for _, n := range needs {
		wanted = append(wanted, n.Permission)
	}
	denied, err := acl.Denied(ctx, cl, wanted)
	return slices.DeleteFunc(slices.Clone(needs), func(n need) bool { return !slices.Contains(denied, n.Permission) }), err
}

// checkACLs warns about the permissions that a Fence lacks. It never fails, because a process may never write.
func (f *Fence) checkACLs(ctx context.Context, cfg Config) {
	needs := slices.Concat(cfg.memberNeeds(), cfg.transactionNeeds(), outputNeeds(f.txn.DefaultTopic()))
	if missing, _ := checkNeeds(ctx, f.txn.Client().Kgo, needs); len(missing) > 0 {
		missing.noteUnreadable(f.txn, f.txn.DefaultTopic())
		f.txn.ReportTrouble(ownership.TroubleConfig, missing.asError())
	}
}

// noteUnreadable keeps the marker check from repeating a warning of the start.
func (m missingACLs) noteUnreadable(f *txn.Fence, outputs ...string) {
	for _, topic := range outputs {
		if m.has(readOutput(topic)) {
			f.NoteUnreadable(topic)
		}
	}
}

// workerNeeds are the permissions of a Worker.
type workerNeeds struct {
	member              []need // The Worker cannot work without all of these.
	input, transactions []need // It can consume the topics for which it has both.
	output              []need // It can work until it has output for these topics.
}

func (n workerNeeds) all() []need { return slices.Concat(n.member, n.input, n.transactions, n.output) }

func (n workerNeeds) cannotWork(missing missingACLs) bool {
	return slices.ContainsFunc(n.member, missing.has) || missing.hasAll(n.input) || missing.hasAll(n.transactions)
}

func (c WorkerConfig) needs(group Config, matched []string, defaultTopic string) workerNeeds {
	n := workerNeeds{member: group.memberNeeds()}
	for _, topic := range slices.Concat(group.Topics, matched) {
		n.input = append(n.input, readTopic(topic, ""))
	}
	if len(matched) > 0 { // Each transactional id costs a request, and a pattern needs an ACL with a prefix anyway.
		group.Topics = matched[:1]
	}
	if c.Transactions != nil {
		n.transactions = group.transactionNeeds()
		n.output = outputNeeds(c.DeadLetterTopic)
		if defaultTopic != c.DeadLetterTopic {
			n.output = append(n.output, outputNeeds(defaultTopic)...)
		}
	}
	if c.StateTopic != "" {
		n.member = append(n.member, readTopic(c.StateTopic, " (for state)"), writeTopic(c.StateTopic, " (for state)"))
	}
	if c.CoPartitioned { // No topic can be consumed without the others.
		return workerNeeds{member: slices.Concat(n.member, n.input, n.transactions), output: n.output}
	}
	return n
}

// warnAbout reports the ACLs without which the Worker has started.
func (w *Worker) warnAbout(missing missingACLs) {
	if len(missing) == 0 {
		return
	}
	if w.fence != nil {
		missing.noteUnreadable(w.fence, w.cfg.DeadLetterTopic, w.fence.DefaultTopic())
	}
	w.engine.Report(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: w.cfg.Group, Attempt: 1, Err: missing.asError()})
}
