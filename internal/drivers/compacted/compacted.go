// Package compacted has the rules for claims topics, changelogs and checkpoints topics, for the start of a service and for the command.
package compacted

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// Policy is the setting that CheckPolicy checks.
const Policy = "cleanup.policy"

// CheckPartitions refuses a wrong number of partitions.
func CheckPartitions(topic string, have, want int) error {
	if have == want {
		return nil
	}
	return ownership.Invalid("topic "+topic+": partitions", have, fmt.Sprint("must be ", want), "use a topic with that many")
}

// CheckPolicy refuses a policy that could lose entries.
func CheckPolicy(topic, policy string) error {
	if policy == "compact" {
		return nil
	}
	const rule = `must be "compact", because retention would delete entries that are still in use`
	return ownership.Invalid("topic "+topic+": "+Policy, strconv.Quote(policy), rule, "alter the topic's configuration")
}

// MayRefuseSettings reports whether the brokers' answer can mean that they do not allow a setting. That includes
// UNKNOWN_SERVER_ERROR, which is the answer when a policy class throws its own exception.
func MayRefuseSettings(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) ||
		errors.Is(err, kerr.InvalidRequest) || errors.Is(err, kerr.UnknownServerError)
}
