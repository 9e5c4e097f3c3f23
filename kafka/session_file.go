package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// EndSessions ends the Kafka sessions of the process that last had cfg.SessionFile, so that other processes take over without
// waiting for the TTL or for a restart. Call it on the same host after that process has exited, as `tenure end-session` does. It
// fails while that process lives, and if the file does not prove its exit.
//
// It returns the sessions that it has ended, even if it also returns an error. If the error matches [ownership.ErrUnknown], a
// session that is not in that list may have ended too. The call is safe to repeat, and never changes the file.
//
// The file names the groups, so EndSessions uses only SessionFile and Timing.RequestTimeout of cfg. It needs the ACLs Read on
// those groups and Write on their claims topics.
func EndSessions(ctx context.Context, cfg Config, opts ...kgo.Opt) ([]ownership.Member, error) {
	ended, err := endSessions(ctx, cfg.withDefaults(), opts)
	if err != nil {
		return ended, fmt.Errorf("kafka.EndSessions: %w", err)
	}
	return ended, nil
}

func endSessions(ctx context.Context, cfg Config, opts []kgo.Opt) ([]ownership.Member, error) {
	if ctx == nil {
		return nil, ctxutil.ErrNil
	}
	if err := errors.Join(cfg.Timing.Validate(), kclient.CheckOptions(opts)); err != nil {
		return nil, err
	}
	exited, err := sessionfile.Read(cfg.SessionFile)
	if err != nil {
		return nil, err
	}
	exited = slices.DeleteFunc(exited, func(s sessionfile.Session) bool { return s.Backend != sessionfile.Kafka })
	return sessionfile.EndAll(ctx, exited, sessionEnder{cfg.Timing.RequestTimeout, opts}.end)
}

func startEntry(ctx context.Context, cfg Config, opts []kgo.Opt) (*sessionfile.Entry, error) {
	return sessionfile.Start(ctx, sessionfile.Config{
		Path:    cfg.SessionFile,
		Session: sessionfile.Session{Backend: sessionfile.Kafka, Place: cfg.Group, TTL: cfg.Timing.TTL, ClaimsTopic: cfg.ClaimsTopic},
		End:     sessionEnder{cfg.Timing.RequestTimeout, opts}.end,
		Hooks:   cfg.Hooks,
	})
}

// sessionEnder ends the sessions of a process that has exited.
type sessionEnder struct {
	requestTimeout time.Duration
	opts           []kgo.Opt
}

// end removes the member from its group, and then tells the other processes, which would notice that only at their next
// heartbeat or check.
func (e sessionEnder) end(ctx context.Context, s sessionfile.Session) (found bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, kclient.StepTimeout(e.requestTimeout)) // The first broker may not respond.
	defer cancel()
	cl, err := kclient.New(e.requestTimeout, e.opts, append(claimlog.AppendOptions(), kgo.WithContext(ctx))...)
	if err != nil {
		return false, err
	}
	defer cl.Close()
	found, unknown, err := removeMember(ctx, cl, s)
	if err != nil || !found && !unknown {
		return false, err
	}
	hints := []hint.Hint{s.ExitHint()}
	if s.Generation > 0 {
		hints = append(hints, slotgroup.RebalanceHint(s.Generation))
	}
	return found, sessionfile.NotAnnounced(claimlog.AppendHints(ctx, cl, s.ClaimsTopic, hints...))
}

// removeMember retries LeaveGroup. unknown reports that a request failed in a way that may still have removed the member.
func removeMember(ctx context.Context, cl *kgo.Client, s sessionfile.Session) (found, unknown bool, _ error) {
	for backoff := txnclient.Backoff(); ; {
		found, err := membership.Leave(ctx, cl, s.Group, s.ID)
		if err == nil {
			return found, unknown, nil
		}
		permanent := claimlog.Permanent(err)
		unknown = unknown || !permanent
		if !permanent && backoff.Wait(ctx) == nil {
			continue
		}
		if unknown {
			err = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return false, unknown, fmt.Errorf("removing member %s: %w", s.ID, kclient.WithACL(err, "Read on group "+s.Group))
	}
}
