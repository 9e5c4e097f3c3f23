package sinkadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"os/user"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// repair is one run of skip, seek, accept or cancel. It shows the operator the published positions, asks, and sends a request for each.
// The owners apply a request only from the position that was shown.
type repair struct {
	*backend.Env
	action sinkctl.Action
	yes    bool
	former string // the FORMER_GROUP of accept
	// plan returns nil for a partition that needs no request. The partition has a stored position.
	plan func(context.Context, sinkPartition) (*step, error)

	view          *sinkView
	seekPauses    map[string]sinkctl.Request // by partition
	offsetsAtTime kadm.ListedOffsets
}

// step is the request for one partition.
type step struct {
	request      sinkctl.Request
	effect       string
	unowned      bool
	decidesGroup bool      // The decision covers all partitions of the group.
	replaces     time.Time // of the newest pending request, which this one must follow
}

const statusPoll = 200 * time.Millisecond

func (r *repair) run(ctx context.Context, group, target string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP) // A pause must be withdrawn.
	defer stop()
	preparing := r.Bounded(ctx, time.Minute)
	if err := r.open(preparing, group); err != nil {
		return err
	}
	defer r.endSeekPauses(ctx)
	steps, err := r.prepare(preparing, target)
	if err != nil {
		return err
	}
	formers := formerGroups(steps)
	for _, former := range formers {
		if err := r.checkHasStopped(preparing, former); err != nil {
			return err
		}
	}
	for _, s := range steps {
		switch {
		case s.decidesGroup:
			r.Notice("in all its partitions, group %s %s", group, s.effect)
		case s.request.Timer != "":
			r.Notice("in %s, %s", s.request.Partition, s.effect)
		default:
			r.Notice("%s moves from offset %d to %d: %s", s.request.Partition, s.request.From.Next, s.request.To, s.effect)
		}
	}
	if slices.ContainsFunc(steps, func(s *step) bool { return s.unowned }) {
		r.Notice("a partition without an owner keeps the request for an hour, even if this command ends; start the service within that time, or restart it if a callback hangs")
	}
	if len(steps) == 0 {
		return r.nothingToDo(target)
	}
	if err := r.ask(ctx); err != nil {
		return err
	}
	sending := r.Bounded(ctx, time.Minute)
	for _, former := range formers {
		r.markRenamed(sending, former)
	}
	return r.send(sending, steps)
}

func (r *repair) open(ctx context.Context, group string) error {
	if r.ClaimsTopic != "" && r.Group != group {
		return console.UsageError("--claims-topic belongs to group %.60q, not %.60q; make them the same", r.Group, group)
	}
	b, err := r.ConnectKafka(ctx)
	if err != nil {
		return err
	}
	if r.view, err = openSink(ctx, b, group); err == nil {
		r.CloseAtExit(r.view.observer)
	}
	return err
}

func (r *repair) nothingToDo(target string) error {
	if r.action == sinkctl.Accept {
		return fmt.Errorf("no change of the input blocks %s; see 'tenure status sink %s'", target, r.view.group)
	}
	if r.action == sinkctl.Cancel {
		return fmt.Errorf("no request for %s is pending; 'tenure history' shows the results", target)
	}
	r.Notice("%s is already there, so nothing was changed", target)
	return nil
}

// prepare returns a step for each partition that needs one.
func (r *repair) prepare(ctx context.Context, target string) (steps []*step, _ error) {
	partitions, err := r.selectPartitions(ctx, target)
	if err != nil {
		return nil, err
	}
	if partitions, err = r.awaitPositions(ctx, target, partitions); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(partitions, func(p sinkPartition) bool { return p.status.External }) {
		return nil, fmt.Errorf("nothing was changed, because %s; pause it, change the stored offset, and resume it", refusals[sinkctl.External])
	}
	if r.action == sinkctl.Seek { // Only now, so that no partition pauses while another cannot answer.
		if err := r.pauseForSeek(ctx, partitions); err != nil {
			return nil, err
		}
		if partitions, err = r.awaitPositions(ctx, target, partitions); err != nil {
			return nil, err
		}
	}
	for _, p := range partitions {
		s, err := r.plan(ctx, p)
		if err != nil {
			return nil, r.withPendingRequest(ctx, p, err)
		}
		if err := r.replacePending(ctx, p, s); err != nil {
			return nil, err
		}
		if s != nil && s.decidesGroup {
			return []*step{s}, nil
		}
		if s != nil {
			steps = append(steps, s)
		}
	}
	return steps, nil
}

// withPendingRequest adds a partition's pending request, if it has one, to the reason why no new request is possible.
func (r *repair) withPendingRequest(ctx context.Context, p sinkPartition, err error) error {
	if note := r.view.requestNote(ctx, p); note != "" {
		return fmt.Errorf("%w; but %s", err, note)
	}
	return err
}

// replacePending makes a step, which may be nil, take the place of a partition's pending requests.
func (r *repair) replacePending(ctx context.Context, p sinkPartition, s *step) error {
	pending := r.view.pending(ctx, p)
	if len(pending) == 0 {
		return nil
	}
	newest := pending[len(pending)-1]
	switch {
	case s != nil:
		s.replaces = newest.Time
		s.effect += "; this replaces " + requestText(newest)
	case newest.Action != sinkctl.Cancel && r.action == sinkctl.Seek:
		return fmt.Errorf("%s is at that offset, but %s is pending; to withdraw it, run: %s", p.name, requestText(newest), sinkctl.Command("cancel", r.view.group, p.name))
	}
	return nil
}

// selectPartitions returns one partition, or all those of a topic.
func (r *repair) selectPartitions(ctx context.Context, target string) ([]sinkPartition, error) {
	all, err := r.view.partitions(ctx)
	if err != nil {
		return nil, err
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(p sinkPartition) bool { return p.name != target && p.topic != target })
	switch {
	case len(selected) == 0:
		return nil, fmt.Errorf("group %s does not read %.60q; name a topic or a partition such as %s", r.view.group, target, all[0].name)
	case selected[0].topicID == "":
		return nil, fmt.Errorf("topic %s does not exist; create it first", selected[0].topic)
	}
	return selected, nil
}

// isSettled reports whether a partition has published a position. After pauseForSeek, that position must also have stopped moving.
func (r *repair) isSettled(p sinkPartition) bool {
	switch {
	case p.stored() == nil:
		return false
	case r.seekPauses == nil:
		return true
	case p.holder.Vacant():
		return !p.isMoving()
	}
	return p.status.SeekPause != "" && p.status.SeekPause == r.seekPauses[p.name].ID
}

// pauseForSeek asks the owners to stop at their current positions. It includes partitions without an owner, which may get one.
func (r *repair) pauseForSeek(ctx context.Context, partitions []sinkPartition) error {
	r.seekPauses = map[string]sinkctl.Request{}
	for _, p := range partitions {
		r.seekPauses[p.name] = sinkctl.NewRequest(sinkctl.SeekPause, p.name, r.operator())
		if err := sinkctl.Put(ctx, r.view.log, r.seekPauses[p.name]); err != nil {
			if backend.IsDenied(err) {
				delete(r.seekPauses, p.name)
			}
			return fmt.Errorf("pausing %s: %w", p.name, err)
		}
	}
	if !r.yes {
		r.Notice("the partitions pause until you answer, for at most %v", sinkctl.SeekPauseLifetime)
	}
	return nil
}

func (r *repair) endSeekPauses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), console.DefaultTimeout)
	defer cancel()
	pauses := r.seekPauses
	r.seekPauses = nil
	for _, pause := range pauses {
		if err := sinkctl.EndSeekPause(ctx, r.view.log, pause); err != nil {
			r.Notice("the pause ends by itself within %v, because it was not withdrawn: %v", sinkctl.SeekPauseLifetime, err)
			return
		}
	}
}

// awaitPositions waits until all partitions are settled.
func (r *repair) awaitPositions(ctx context.Context, target string, partitions []sinkPartition) ([]sinkPartition, error) {
	began := time.Now()
	for noticed := false; ; {
		i := slices.IndexFunc(partitions, func(p sinkPartition) bool { return !r.isSettled(p) })
		if i < 0 {
			break
		}
		reason := unsettledReason(partitions[i])
		if !noticed && time.Since(began) > 3*time.Second {
			r.Notice("waiting, because %s", reason)
			noticed = true
		}
		_ = retry.Sleep(ctx, statusPoll)
		if err := r.view.readOwners(ctx, partitions); ctx.Err() != nil {
			return nil, fmt.Errorf("%w: nothing was changed, because %s", context.Cause(ctx), reason)
		} else if err != nil {
			return nil, err
		}
	}
	// The log's end is read after the positions, so that it is beyond them.
	current, err := r.selectPartitions(ctx, target)
	if err != nil || !slices.ContainsFunc(current, func(p sinkPartition) bool { return !r.isSettled(p) }) {
		return current, err
	}
	return r.awaitPositions(ctx, target, current)
}

func unsettledReason(p sinkPartition) string {
	switch {
	case p.holder.Vacant():
		return p.name + " has no owner and its stored offset is unknown; start the sink"
	case p.status == nil:
		return fmt.Sprintf("%s has published no status of %s; it may be starting", p.holder.Owner, p.name)
	case p.status.State == sinkctl.Stalled, p.status.State == sinkctl.Running && !p.status.Since.IsZero():
		return fmt.Sprintf("a write, takeover or callback of %s does not return; if a callback hangs, pause the partition, restart %s, and try again", p.name, p.holder.Owner)
	case p.status.Restored != nil:
		return fmt.Sprintf("%s is restoring its state: %s", p.name, restoreText(*p.status))
	case p.status.State == sinkctl.Failing, p.status.State == sinkctl.Blocked && p.status.Record == nil && p.change() == nil:
		return fmt.Sprintf("in %s %s; see the log of %s", p.name, failureCause(*p.status), p.holder.Owner)
	}
	return fmt.Sprintf("%s has not paused %s; that process may have crashed or be stalled, or its clock may differ from this one by minutes", p.holder.Owner, p.name)
}

func (r *repair) newStep(p sinkPartition, to int64) *step {
	request := sinkctl.NewRequest(r.action, p.name, r.operator())
	request.From = *p.stored()
	request.Change = p.change()
	request.TopicID = p.topicID
	request.To = to
	return &step{request: request, unowned: p.holder.Vacant()}
}

// operator names this user in the history. The name is not authenticated.
func (r *repair) operator() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname()
	return fmt.Sprintf("%.200s", cmp.Or(r.Owner, strings.TrimSuffix(name+"@"+host, "@")))
}

// ask is confirm, but also ends on a signal.
func (r *repair) ask(ctx context.Context) error {
	answered := make(chan error, 1)
	go func() { answered <- r.Confirm(r.yes) }()
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return errors.New("nothing was changed")
	}
}
