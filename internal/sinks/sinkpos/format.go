package sinkpos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/ownership"
)

// Cassandra stores a position as an offset and a text, and SQL databases store it as JSON:
//
//	payments/3 of 12, topic id 1f… [v2 epochs=0@0,0@4,1@9 cluster=5c…], cut at 2
//	payments/-4 of 12, topic id 1f… [v2 epochs=0@0,0@9 blocked=truncated diverged=6 partitions=12]
//	payments/-4 of 12, topic id 1f… [v2 epochs=-1@5 request=K3M… outcome=applied]
//	{"format":1,"topic_id":"1f…","next":9,"state":"v2 epochs=0@0,0@4,1@9"}
//	{"format":2,"topic_id":"1f…","next":9,"state":"v2 epochs=0@0,0@9 blocked=truncated diverged=6"}
//
// A position with a block or an unpublished decision has format 2 in JSON, and its partition n is written as -1-n in the text.
// So a reader that ignores the state refuses such a position. A stored position can have no state.
const (
	stateVersion     = "v2"
	truncationPrefix = ", cut at "
	healthyFormat    = 1
	blockedFormat    = 2
)

func (s Source) String() string { return s.text("") }

func (s Source) text(state string) string {
	text := fmt.Sprintf("%s/%d of %d, topic id %s%s", s.Topic, s.Partition, s.Partitions, s.TopicID, state)
	for _, end := range s.Truncations {
		text += fmt.Sprint(truncationPrefix, end)
	}
	return text
}

func (p Position) healthy() bool { return p.Block.Kind == "" && p.Decision.Outcome == "" }

// identity tells the positions of one partition apart. It is the same after a position was stored in either format.
func (p Position) identity() string {
	p.Rejections = blame.Count{}
	return fmt.Sprintln(p.Next, p.TopicID, p.Partitions, p.state())
}

// Text returns the text that Cassandra stores beside p.Next.
func (p Position) Text() string {
	if !p.healthy() {
		p.Partition = -1 - p.Partition
	}
	return p.text(" [" + p.state() + "]")
}

// ParseText is the inverse of [Position.Text]. Topic names contain no slash or space.
func ParseText(text string, next int64) (Position, error) {
	topic, rest, _ := strings.Cut(text, "/")
	p := Position{Source: Source{Topic: topic}, Next: next}
	parts := strings.Split(rest, truncationPrefix)
	head, state, hasState := strings.Cut(parts[0], " [")
	_, err := fmt.Sscanf(head, "%d of %d, topic id %s", &p.Partition, &p.Partitions, &p.TopicID)
	for _, part := range parts[1:] {
		end, parseErr := strconv.ParseInt(part, 10, 64)
		p.Truncations = append(p.Truncations, end)
		err = errors.Join(err, parseErr)
	}
	if err != nil || hasState && !p.parseState(strings.TrimSuffix(state, "]")) {
		return Position{}, invalid(text)
	}
	if p.Partition < 0 {
		p.Partition = -1 - p.Partition
	}
	return p, p.checkOffset()
}

type jsonPosition struct {
	Format  int    `json:"format"`
	TopicID string `json:"topic_id"`
	Next    int64  `json:"next"`
	State   string `json:"state"`
	Rewound *int64 `json:"rewound,omitempty"` // only read
}

// JSON returns the checkpoint that a SQL database stores. Of the source it has only the topic id.
func (p Position) JSON() string {
	stored := jsonPosition{Format: healthyFormat, TopicID: p.TopicID, Next: p.Next, State: p.state()}
	if !p.healthy() {
		stored.Format = blockedFormat
	}
	text, _ := json.Marshal(stored) // strings and numbers always encode
	return string(text)
}

// ParseJSON is the inverse of [Position.JSON].
func ParseJSON(text string) (Position, error) {
	var stored jsonPosition
	err := json.Unmarshal([]byte(text), &stored)
	p := Position{Source: Source{TopicID: stored.TopicID}, Next: stored.Next}
	known := stored.Format == healthyFormat || stored.Format == blockedFormat
	if err != nil || !known || stored.State != "" && !p.parseState(stored.State) {
		return Position{}, invalid(text)
	}
	if stored.Rewound != nil && *stored.Rewound < p.Next {
		p.rewound = stored.Rewound
	}
	return p, p.checkOffset()
}

func invalid(text string) error {
	return ownership.Invalid("the stored position", fmt.Sprintf("%.200q", text), "must have a format that this release knows", "upgrade this process, correct a manual edit, or keep other writers away")
}

func (p Position) checkOffset() error {
	if p.Next < 0 {
		return ownership.Invalid("the stored offset", p.Next, "must not be negative", "set it to an offset of the log")
	}
	return nil
}

func (p Position) state() string {
	text := stateVersion
	separator := " epochs="
	for _, e := range p.Epochs {
		text += fmt.Sprintf("%s%d@%d", separator, e.Epoch, e.Offset)
		separator = ","
	}
	if p.Block.Kind != "" {
		text += " blocked=" + string(p.Block.Kind)
	}
	if p.Block.Diverged != nil {
		text += fmt.Sprint(" diverged=", *p.Block.Diverged)
	}
	if p.Block.Partitions != 0 {
		text += fmt.Sprint(" partitions=", p.Block.Partitions)
	}
	if p.Block.Kind == Returned {
		text += fmt.Sprint(" reached=", p.Block.Reached)
	}
	if p.Cluster != "" {
		text += " cluster=" + p.Cluster
	}
	if p.Former != "" {
		text += " former=" + p.Former
	}
	text += rejectionsText(p.Rejections)
	if p.Decision.Request != "" {
		text += " request=" + p.Decision.Request
	}
	if p.Decision.Outcome != "" {
		text += " outcome=" + string(p.Decision.Outcome)
	}
	return text
}

func rejectionsText(c blame.Count) (text string) {
	if c.Rejected != 0 {
		text += fmt.Sprint(" rejected=", c.Rejected)
	}
	if c.Thirds != 0 {
		text += fmt.Sprint(" thirds=", c.Thirds)
	}
	if c.Blocked {
		text += " limited=true"
	}
	if c.Recovered != 0 {
		text += fmt.Sprint(" recovered=", c.Recovered)
	}
	return text
}

// parseState ignores unknown fields, so a later release can add optional ones without a new version.
func (p *Position) parseState(text string) (ok bool) {
	version, fields, _ := strings.Cut(text, " ")
	for field := range strings.FieldsSeq(fields) {
		name, value, _ := strings.Cut(field, "=")
		if !p.parseField(name, value) {
			return false
		}
	}
	return version == stateVersion
}

func (p *Position) parseField(name, value string) (ok bool) {
	switch name {
	case "epochs":
		for pair := range strings.SplitSeq(value, ",") {
			var e kgo.EpochOffset
			if _, err := fmt.Sscanf(pair, "%d@%d\n", &e.Epoch, &e.Offset); err != nil || e.Offset < 0 {
				return false
			}
			p.Epochs = append(p.Epochs, e)
		}
		return slices.IsSortedFunc(p.Epochs, func(a, b kgo.EpochOffset) int { return cmp.Compare(a.Offset, b.Offset) })
	case "blocked":
		p.Block.Kind = Kind(value)
		return slices.Contains([]Kind{Expired, Truncated, Recreated, Repartitioned, Missing, OtherGroup, Returned}, p.Block.Kind)
	case "diverged":
		offset, err := strconv.ParseInt(value, 10, 64)
		p.Block.Diverged = &offset
		return err == nil && offset >= 0
	case "reached":
		offset, err := strconv.ParseInt(value, 10, 64)
		p.Block.Reached = offset
		return err == nil && offset >= 0
	case "rejected":
		count, err := strconv.Atoi(value)
		p.Rejections.Rejected = count
		return err == nil && count >= 0
	case "thirds":
		count, err := strconv.Atoi(value)
		p.Rejections.Thirds = count
		return err == nil && count >= 0
	case "limited":
		p.Rejections.Blocked = true
	case "recovered":
		seconds, err := strconv.ParseInt(value, 10, 64)
		p.Rejections.Recovered = seconds
		return err == nil
	case "cluster":
		p.Cluster = value
	case "former":
		p.Former = value
	case "request":
		p.Decision.Request = value
	case "outcome":
		p.Decision.Outcome = sinkctl.Outcome(value)
	case "partitions":
		count, err := strconv.Atoi(value)
		p.Block.Partitions = count
		return err == nil
	}
	return true
}
