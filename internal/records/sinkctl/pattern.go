package sinkctl

import (
	"context"
	"encoding/json"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
)

// The claims log has the topic pattern of the process that has started last. Without it, the command could not show the topics that
// appear while no process runs.
//
//	hint/sink-input/pattern   {"v":1,"pattern":"db\\..*","excluded":["orders-claims"]}
const (
	inputScope = "sink-input"
	patternKey = "pattern"
)

type storedPattern struct {
	Version  int      `json:"v"`
	Pattern  string   `json:"pattern"`
	Excluded []string `json:"excluded,omitempty"`
}

// EncodePattern returns the value of a hint. It is "" for nil.
func EncodePattern(p *kafkaname.Pattern) string {
	if p == nil {
		return ""
	}
	value, _ := json.Marshal(storedPattern{Version: version, Pattern: p.String(), Excluded: p.Excluded()}) // strings and numbers always encode
	return string(value)
}

// DecodePattern is the inverse of EncodePattern. It returns nil for a value that it cannot read.
func DecodePattern(value, group string) *kafkaname.Pattern {
	var stored storedPattern
	if json.Unmarshal([]byte(value), &stored) != nil || stored.Version != version {
		return nil
	}
	p, _ := kafkaname.NewPattern(stored.Pattern, group, stored.Excluded...)
	return p
}

// PublishPattern stores the pattern of a process that starts, which is nil if it lists its topics. It writes only a change.
func PublishPattern(ctx context.Context, log Log, p *kafkaname.Pattern) error {
	value := EncodePattern(p)
	if log.Hint(inputScope, patternKey) == value {
		return nil
	}
	return log.PutHint(ctx, hint.Hint{Scope: inputScope, Key: patternKey, Value: value, TTL: unlimitedTTL})
}

// PatternOf returns the last published pattern, or nil.
func PatternOf(log Log, group string) *kafkaname.Pattern {
	return DecodePattern(log.Hint(inputScope, patternKey), group)
}
