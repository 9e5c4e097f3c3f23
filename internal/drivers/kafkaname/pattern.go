package kafkaname

import (
	"regexp"
	"slices"
	"strings"
)

// internalPrefix begins the topics of the brokers and their vendors. The brokers flag only some of those as internal.
const internalPrefix = "__"

// A Pattern selects the topics that a group consumes. It is safe for concurrent use.
type Pattern struct {
	expression *regexp.Regexp
	group      string
	excluded   []string
}

// NewPattern compiles a kafka.Config.TopicPattern. excluded are the group's own topics whose names the user has chosen.
func NewPattern(text, group string, excluded ...string) (*Pattern, error) {
	expression, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	expression.Longest() // The first match is then the whole name, if that matches.
	return &Pattern{expression: expression, group: group, excluded: excluded}, nil
}

// String returns the regular expression.
func (p *Pattern) String() string { return p.expression.String() }

// Excluded returns the names that NewPattern has received.
func (p *Pattern) Excluded() []string { return p.excluded }

// Matches reports whether the expression matches the whole name, and the topic is neither internal nor the group's own.
func (p *Pattern) Matches(topic string) bool {
	if p.expression.FindString(topic) != topic {
		return false
	}
	return !strings.HasPrefix(topic, internalPrefix) && !slices.Contains(p.excluded, topic) && !p.isOwn(topic)
}

// isOwn reports whether Tenure creates the topic for the group, or for one of its shard sets or runs.
func (p *Pattern) isOwn(topic string) bool {
	for _, suffix := range []string{claimsSuffix, slotsSuffix, checkpointsSuffix} {
		if group, found := strings.CutSuffix(topic, suffix); found {
			return group == p.group || strings.HasPrefix(group, ShardsPrefix(p.group)) || strings.HasPrefix(group, RunPrefix(p.group))
		}
	}
	return false
}
