package console

import (
	"cmp"
	"errors"
	"strings"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// PrintError writes each line of ErrorText to standard error.
func (c *Console) PrintError(err error) {
	for line := range strings.Lines(ErrorText(err)) {
		c.Notice("%s", strings.TrimSpace(line))
	}
}

// ErrorText returns the text of an error, with the command's flags in place of the library's fields and functions. It changes only
// the parts that an error's type marks as the library's own words, because the rest can contain a user's text.
func ErrorText(err error) string {
	switch e := err.(type) {
	case *ownership.InvalidError:
		invalid := *e
		invalid.Field = cmp.Or(fieldTerms[e.Field], e.Field)
		invalid.Remedy = remedyTerms.Replace(e.Remedy)
		return invalid.Error()
	case cassandra.Finding:
		e.Problem = strings.ReplaceAll(e.Problem, " Timing.TTL = ", " --ttl = ")
		e.Remedy = remedyTerms.Replace(e.Remedy)
		return e.Error()
	case *cqlerror.Explained:
		explained := *e
		explained.Err = errors.New(ErrorText(e.Err))
		explained.Remedy = remedyTerms.Replace(e.Remedy)
		return explained.Error()
	}
	text := err.Error()
	for _, cause := range causesOf(err) {
		if cause == nil {
			continue
		}
		original := cause.Error()
		if i := strings.LastIndex(text, original); i >= 0 {
			text = text[:i] + ErrorText(cause) + text[i+len(original):]
		}
	}
	return text
}

// causesOf returns the errors whose texts can be part of that of err.
func causesOf(err error) []error {
	switch e := err.(type) {
	case cqlerror.Quoting:
		return []error{e.Quoted()}
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	}
	return []error{errors.Unwrap(err)}
}

// UncheckedText is ErrorText for an item of cassandra.Report.Unchecked, which is an error without its type. A remedy comes last.
func UncheckedText(item string) string {
	i := strings.LastIndex(item, "; ")
	if i < 0 {
		return item
	}
	return item[:i] + remedyTerms.Replace(item[i:])
}

// fieldTerms matches whole fields, because others contain names, as in "topic NAME".
var fieldTerms = map[string]string{
	"SessionFile": "the session file",
	"Timing.TTL":  "--ttl",
	"TokenFloor":  "--token-floor",
}

// remedyTerms has only phrases of several words, because a remedy can contain the name of a topic, keyspace or table.
var remedyTerms = strings.NewReplacer(
	"run CreateSchema with Replication set", "run 'tenure schema apply --replication DC=3'",
	"the Buckets, Serial and DataCenter of", "the --buckets and --datacenter of",
	"run CreateSchema", "run 'tenure schema apply'",
	"it with CreateClaimsTopic", "it with 'tenure schema apply'",
	"it with CreateSlotsTopic", "it with 'tenure schema apply'",
	"leave Replicas 0 and set AllowSingleReplica in the Config of every process", "pass --allow-single-replica",
	"set FenceConfig.AllowSingleReplica in", "set --allow-single-replica in",
	"set JournalConfig.AllowSingleReplica in", "set --allow-single-replica in",
	"set AllowSingleReplica in", "set --allow-single-replica in",
	"set AllowSingleReplica for", "set --allow-single-replica for",
	"set Replication, or, for development, AllowSingleReplica", "pass --replication, or, for development, --allow-single-replica",
	"the user and password of the cluster's Authenticator", "--cassandra-user and its password",
)
