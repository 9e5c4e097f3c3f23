// Package kafkaname builds and parses the names of Tenure's topics and groups, for package kafka and the command.
//
// The names are stored data and must never change: processes that disagreed would not exclude each other.
package kafkaname

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const (
	defaultPrefix     = "tenure"
	claimsSuffix      = "-claims"
	slotsSuffix       = "-slots"
	checkpointsSuffix = "-checkpoints"
	shardsInfix       = "-shards-"
	sessionInfix      = "-session-"
	runInfix          = "-run-"
)

// SessionProtocol is the protocol type of a session's group. It is not "consumer", so the brokers admit no consumer to a live
// session and never convert it to KIP-848.
const SessionProtocol = "tenure"

// IdentityMarker precedes a member's identity in the user data of its subscription.
const IdentityMarker = "\x00tenure/1"

// DefaultReplicas is the default replication factor of Tenure's topics.
const DefaultReplicas = 3

// ErrMissingTopic matches the finding of a startup check that a topic does not exist.
var ErrMissingTopic = errors.New("the topic does not exist")

var (
	topicName     = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)
	sessionGroup  = regexp.MustCompile(`^(.+)` + sessionInfix + `[0-9a-f]{32}$`)
	runGroup      = regexp.MustCompile(runInfix + `[A-Za-z0-9-]+-([0-9a-f]{16})$`)
	notInRunGroup = regexp.MustCompile(`[^A-Za-z0-9-]+`)
)

// IsTopic reports whether brokers accept the name of a topic.
func IsTopic(name string) bool { return topicName.MatchString(name) && name != "." && name != ".." }

// Claims returns the default claims topic of a group.
func Claims(group string) string { return group + claimsSuffix }

// ParseClaims is the inverse of Claims.
func ParseClaims(topic string) (group string, ok bool) { return strings.CutSuffix(topic, claimsSuffix) }

// Slots returns the slots topic of a group.
func Slots(group string) string { return group + slotsSuffix }

// ParseSlots is the inverse of Slots.
func ParseSlots(topic string) (group string, ok bool) { return strings.CutSuffix(topic, slotsSuffix) }

// Checkpoints returns the checkpoints topic of a group.
func Checkpoints(group string) string { return group + checkpointsSuffix }

// ShardsPrefix returns how the groups of a service's shard sets start. service is its Config.Group, and may be empty.
func ShardsPrefix(service string) string { return cmp.Or(service, defaultPrefix) + shardsInfix }

// Shards returns the group of a shard set.
func Shards(service, set string) string { return ShardsPrefix(service) + set }

// ParseShards is the inverse of Shards. If several results are possible, it returns the shortest service.
func ParseShards(group string) (service, set string, ok bool) { return strings.Cut(group, shardsInfix) }

// CutShardSet is ParseShards for a known set. It returns any other group unchanged.
func CutShardSet(group, set string) (service string, ok bool) {
	return strings.CutSuffix(group, shardsInfix+set)
}

// SessionPrefix returns what precedes the id in the groups of a service's sessions, in the queue mode.
func SessionPrefix(service string) string { return service + sessionInfix }

// ParseSession returns the service that a session's group belongs to.
func ParseSession(group string) (service string, ok bool) { return submatch(sessionGroup, group) }

// RunPrefix returns how the groups of 'tenure run' start. service is its --group, and may be empty.
func RunPrefix(service string) string { return cmp.Or(service, defaultPrefix) + runInfix }

// Run returns the group in which 'tenure run' locks a resource. In a shared group, a job's slot could be assigned to a process
// that runs another job.
func Run(service, resource string) string {
	readable := notInRunGroup.ReplaceAllString(resource, "-")
	return fmt.Sprintf("%s%.40s-%s", RunPrefix(service), readable, RunHash(resource))
}

// RunHash returns the end of the name of a run's group, which depends only on the resource.
func RunHash(resource string) string {
	sum := sha256.Sum256([]byte(resource))
	return fmt.Sprintf("%x", sum[:8])
}

// ParseRun returns the RunHash in the group of a run.
func ParseRun(group string) (hash string, ok bool) { return submatch(runGroup, group) }

func submatch(pattern *regexp.Regexp, name string) (string, bool) {
	match := pattern.FindStringSubmatch(name)
	if match == nil {
		return "", false
	}
	return match[1], true
}
