package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// maxPattern limits the bytes of Config.TopicPattern, which the claims log stores.
const maxPattern = 10_000

// pattern returns nil unless c has a valid TopicPattern. c has its defaults.
func (c Config) pattern(excluded ...string) *kafkaname.Pattern {
	if c.TopicPattern == "" {
		return nil
	}
	p, _ := kafkaname.NewPattern(c.TopicPattern, c.Group, append(excluded, c.ClaimsTopic)...) // validatePattern reports the error.
	return p
}

func (c WorkerConfig) pattern() *kafkaname.Pattern {
	if c.DeadLetterTopic == "" {
		return c.Config.withDefaults().pattern()
	}
	return c.Config.withDefaults().pattern(c.DeadLetterTopic)
}

func (c Config) quotedPattern() string { return fmt.Sprintf("%#.60q", c.TopicPattern) }

func (c Config) invalidPattern(rule, remedy string) error {
	return ownership.Invalid("TopicPattern", c.quotedPattern(), rule, remedy)
}

func (c Config) validatePattern() error {
	switch {
	case c.TopicPattern == "":
		return nil
	case len(c.Topics) > 0 || c.Slots != 0:
		return c.invalidPattern("must be empty if Topics or Slots is set", "set only one; a pattern can list further topics, as in `orders|db\\..*`")
	case len(c.TopicPattern) > maxPattern:
		return c.invalidPattern(fmt.Sprintf("must have at most %d bytes", maxPattern), "shorten it, or list the topics in Topics")
	}
	if _, err := kafkaname.NewPattern(c.TopicPattern, c.Group); err != nil {
		return c.invalidPattern(fmt.Sprintf("must be a regular expression (%.100v)", err), "use the syntax of package regexp, in which .* stands for any text")
	}
	return nil
}

// refusePattern is for the callers that start no Worker.
func (c Config) refusePattern() error {
	if c.TopicPattern == "" {
		return nil
	}
	return c.invalidPattern("must be empty except for NewWorker and the sinks", "list the topics in Topics")
}

// inspectPattern warns of a pattern that matches nothing. That is no error, because the first topic may be created later.
func (r *Report) inspectPattern(ctx context.Context, admin *kadm.Client, cfg Config) error {
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("listing the topics: %w", kclient.WithRemedy(err))
	}
	pattern := cfg.pattern()
	for name := range topics {
		if pattern.Matches(name) {
			return nil
		}
	}
	r.add(Warning, "Config.TopicPattern", cfg.quotedPattern(), "should match a topic",
		"no action is needed if the first one is created later; otherwise make the pattern match the whole name, and grant the ACL Read on the topics")
	return nil
}

// listMatches returns nil for a Worker without a pattern.
func (w *Worker) listMatches(ctx context.Context, group Config, opts []kgo.Opt) (matches kclient.Matches, _ error) {
	pattern := w.cfg.pattern()
	if pattern == nil {
		return nil, nil
	}
	err := outlast(ctx, group, opts, func() (err error) {
		matches, err = kclient.ListMatches(ctx, w.client.Kgo, pattern)
		return err
	})
	return matches, err
}
