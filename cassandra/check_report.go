package cassandra

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/ownership"
)

// Severity ranks a [Finding].
type Severity uint8

const (
	// Warning means that the library works, with the stated consequence.
	Warning Severity = iota + 1
	// Error means that the setup does not work or is unsafe. [New] fails on the errors that it checks for.
	Error
)

// String returns "warning" or "error".
func (s Severity) String() string {
	switch s {
	case Warning:
		return "warning"
	case Error:
		return "error"
	}
	return fmt.Sprintf("Severity(%d)", uint8(s))
}

// Finding is one problem found by a check.
type Finding struct {
	// Severity is Warning or Error.
	Severity Severity
	// Subject names the node, keyspace, table or Config field concerned.
	Subject string
	// Problem describes what was found.
	Problem string
	// Consequence describes the risk.
	Consequence string
	// Remedy describes the fix.
	Remedy string
}

// Error implements error; see [Report.Err].
func (f Finding) Error() string {
	return fmt.Sprintf("%s: %s; %s; %s", f.Subject, f.Problem, f.Consequence, f.Remedy)
}

// Is matches [ownership.ErrInvalid], because a retry does not help.
func (f Finding) Is(target error) bool { return target == ownership.ErrInvalid }

// Node describes one server.
type Node struct {
	// ID is the host id, a UUID.
	ID string
	// Address is the broadcast address, without a port.
	Address string
	// DataCenter is the node's data centre.
	DataCenter string
	// Version is the release, such as 5.0.6.
	Version string
	// Settings holds the relevant rows of system_views.settings. It is nil if they were not read.
	Settings map[string]string

	clock sysschema.ClockOffset
}

// Report is the result of [Check] or [Fence.Check].
type Report struct {
	// Nodes lists all known nodes, sorted by address.
	Nodes []Node
	// Findings lists the problems, errors first.
	Findings []Finding
	// Unchecked lists what could not be checked, and why.
	Unchecked []string
}

// Err joins the findings of severity Error, or returns nil. errors.As extracts a [Finding].
func (r Report) Err() error {
	var errs []error
	for _, f := range r.Findings {
		if f.Severity == Error {
			errs = append(errs, f)
		}
	}
	return errors.Join(errs...)
}

// String returns one line per finding and per unchecked item.
func (r Report) String() string {
	var b strings.Builder
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%s: %s\n", f.Severity, f.Error())
	}
	for _, u := range r.Unchecked {
		fmt.Fprintln(&b, "not checked: "+u)
	}
	switch {
	case b.Len() > 0:
	case len(r.Nodes) == 0:
		return "nothing was checked\n"
	default:
		return binder.Plural(len(r.Nodes), "node") + ", no problems found\n"
	}
	return b.String()
}

func (r *Report) add(s Severity, subject, problem, consequence, remedy string) {
	r.Findings = append(r.Findings, Finding{Severity: s, Subject: subject, Problem: problem, Consequence: consequence, Remedy: remedy})
}

// sort puts errors before warnings.
func (r *Report) sort() {
	slices.SortStableFunc(r.Findings, func(x, y Finding) int { return int(y.Severity) - int(x.Severity) })
}
