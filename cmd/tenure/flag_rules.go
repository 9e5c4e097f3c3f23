package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint"
	"github.com/tenure-go/tenure/cmd/tenure/internal/run"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// syntax is how the values of one type of flag are written.
type syntax struct{ must, example string }

// syntaxes has the types of pflag.
var syntaxes = map[string]syntax{
	"bool":        {"be true or false", "true"},
	"duration":    {"be a number with the unit ms, s, m or h", "30s"},
	"int":         {"be a whole number", "16"},
	"int64":       {"be a whole number below 2^63", "1000"},
	"stringSlice": {"be names separated by commas", "orders,payments"},
	"stringToInt": {"be DATACENTER=REPLICAS, separated by commas", "dc1=3,dc2=3"},
}

// flagRule limits the values of a flag. It applies only where the value is used, because variables are often set for all commands.
type flagRule struct {
	flag     string
	backend  string   // It is empty for both.
	commands []string // It is nil for all.
	must     string
	example  string // It is empty for that of the flag's type.
	allows   func(value string) bool
}

// flagRules returns the rules, of which the first that fails counts for each flag. The library checks most of them again, but
// only after connecting, and in the terms of its Config.
func (a *app) flagRules() []flagRule {
	onCassandra, onKafka := a.Cassandra.Name, a.Kafka.Name
	onlyRun := []string{"run"}
	const topicRule = "letters, digits, '.', '_' and '-'"
	return []flagRule{
		{flag: "backend", must: "be cassandra or kafka", example: onKafka, allows: oneOf(onCassandra, onKafka)},
		{flag: "timeout", must: "not be negative", allows: isNotNegative},
		{flag: "kill-after", must: "not be negative", allows: isNotNegative},
		{flag: "max-runtime", must: "not be negative", allows: isNotNegative},
		{flag: "offset", must: "not be negative", allows: isNotNegative},
		{flag: "once-per", must: "be at least 1s", example: "24h", allows: isLongEnough},
		{flag: "listen", must: run.ListenRule, example: run.ListenExample, allows: run.IsListenAddress},
		{flag: "owner", commands: onlyRun, must: fmt.Sprintf("be at most %d bytes of UTF-8", ownership.MaxOwner), example: "web-1", allows: isOwner},

		{flag: "keyspace", backend: onCassandra, must: "be 1 to 48 letters, digits and underscores", example: "app", allows: isKeyspace},
		{flag: "ttl", backend: onCassandra, must: "be from 2s to 24h", allows: isDuration(2*time.Second, 1)},
		{flag: "ttl", backend: onCassandra, commands: onlyRun, must: "be whole seconds", allows: isDuration(0, time.Second)},
		{flag: "lock-delay", backend: onCassandra, commands: onlyRun, must: "be from 0 to 24h", allows: isDuration(0, 1)},
		upTo("token-floor", onCassandra, onlyRun, int64(lease.MaxTokenFloor)),
		upTo("buckets", onCassandra, nil, cassandra.MaxBuckets),
		{flag: "replication", backend: onCassandra, must: "give each data centre at least 1 replica, without spaces around the names", allows: isReplication},
		{flag: "tables", backend: onCassandra, must: "list TABLE or KEYSPACE.TABLE, without spaces", allows: each(tableName.MatchString)},

		{flag: "group", backend: onKafka, must: "be at most 242 " + topicRule, example: "app", allows: a.isGroup},
		{flag: "claims-topic", backend: onKafka, must: "be at most 249 " + topicRule, example: "app-claims", allows: kafkaname.IsTopic},
		{flag: "topics", backend: onKafka, must: "list names of " + topicRule, allows: each(kafkaname.IsTopic)},
		{flag: "kafka-sasl", backend: onKafka, must: "be " + endpoint.Mechanisms, example: "scram-sha-512", allows: endpoint.IsMechanism},
		{flag: "ttl", backend: onKafka, commands: []string{"run", "doctor"}, must: "be whole milliseconds from 100ms to 24h", allows: isDuration(ownership.MinTTL, time.Millisecond)},
		upTo("token-floor", onKafka, nil, int64(kafka.MaxTokenFloor)),
		upTo("slots", onKafka, nil, 10_000),
	}
}

func (r flagRule) appliesTo(backend, command string) bool {
	onBackend := r.backend == "" || backend == "" || r.backend == backend
	return onBackend && (r.commands == nil || slices.Contains(r.commands, command))
}

// textOf returns the value of a flag as a user writes it.
func textOf(f *pflag.Flag) string {
	text := f.Value.String()
	if f.Value.Type() == "stringSlice" || f.Value.Type() == "stringToInt" {
		return text[1 : len(text)-1] // It is in brackets.
	}
	return text
}

func upTo(flag, backend string, commands []string, limit int64) flagRule {
	allows := func(value string) bool {
		n, _ := strconv.ParseInt(value, 10, 64) // pflag has parsed it.
		return n >= 0 && n <= limit
	}
	return flagRule{flag: flag, backend: backend, commands: commands, must: fmt.Sprint("be from 0 to ", limit), allows: allows}
}

// isDuration accepts 0, and the multiples of unit from least to the limit of all durations.
func isDuration(least, unit time.Duration) func(string) bool {
	return func(value string) bool {
		d, _ := time.ParseDuration(value) // pflag has parsed it.
		return d == 0 || d >= least && d <= ownership.MaxTTL && d%unit == 0
	}
}

func oneOf(values ...string) func(string) bool {
	return func(value string) bool { return slices.Contains(values, value) }
}

func each(allows func(string) bool) func(string) bool {
	return func(list string) bool {
		return !slices.ContainsFunc(strings.Split(list, ","), func(item string) bool { return !allows(item) })
	}
}

func isNotNegative(value string) bool { return !strings.HasPrefix(value, "-") }

// isLongEnough leaves the syntax of a schedule to parseSchedule.
func isLongEnough(schedule string) bool {
	period, err := time.ParseDuration(strings.TrimPrefix(strings.TrimSpace(schedule), "@every "))
	return err != nil || period >= time.Second
}

func isOwner(name string) bool { return ownership.CheckOwner(name) == nil }

func isKeyspace(name string) bool {
	_, err := cassandra.Schema(cassandra.Config{Keyspace: name})
	return err == nil
}

// isGroup accepts any name that is not part of a topic's name.
func (a *app) isGroup(name string) bool {
	return a.ClaimsTopic != "" || kafkaname.IsTopic(kafkaname.Claims(name))
}

var (
	tableName     = regexp.MustCompile(`^(\w+\.)?\w+$`)
	isReplication = each(regexp.MustCompile(`^"?[^\s="](.*\S)?=[1-9]\d*"?$`).MatchString)
)
