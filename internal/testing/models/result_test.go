package models

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// result is the report of Spin's verifier.
type result struct{ output string }

var (
	failedAssertion = regexp.MustCompile(`assertion violated \(*(\w+)`)
	storedStates    = regexp.MustCompile(`(\S+) states, stored`)
)

// violated returns the invariant for which the search has found a counterexample, or nothing.
func (r result) violated() string {
	match := failedAssertion.FindStringSubmatch(r.output)
	if match == nil {
		return ""
	}
	return match[1]
}

// isComplete reports whether the search has visited every state without an error.
func (r result) isComplete() bool {
	return strings.Contains(r.output, "errors: 0\n") &&
		!strings.Contains(r.output, "Search not completed") &&
		!strings.Contains(r.output, "max search depth too small")
}

func (r result) states() int {
	match := storedStates.FindStringSubmatch(r.output)
	if match == nil {
		return 0
	}
	states, _ := strconv.ParseFloat(match[1], 64) // Spin prints large numbers with an exponent.
	return int(states)
}

// compare returns an error unless the result is the one that the scenario expects.
func (r result) compare(s scenario) error {
	violated := r.violated()
	switch {
	case violated != s.violates:
		return fmt.Errorf("the violated invariant is %q, want %q", violated, s.violates)
	case violated == "" && !r.isComplete():
		return errors.New("the search did not finish; lower the scenario's bounds")
	}
	for _, goal := range s.reaches {
		if !strings.Contains(r.output, "reached "+goal+"\n") {
			return fmt.Errorf("the search did not reach the goal %s", goal)
		}
	}
	return nil
}

func TestOnlyTheExpectedResultPasses(t *testing.T) {
	const (
		complete = "reached Takeover\ndepth reached 9, errors: 0\n"
		violated = "pan:1: assertion violated (OneHolder||(holders<2)) (at depth 7)\nWarning: Search not completed\nerrors: 1\n"
	)
	for name, c := range map[string]struct {
		output   string
		scenario scenario
		passes   bool
	}{
		"complete search":           {complete, scenario{reaches: []string{"Takeover"}}, true},
		"expected counterexample":   {violated, scenario{violates: "OneHolder"}, true},
		"unexpected counterexample": {violated, scenario{}, false},
		"other counterexample":      {violated, scenario{violates: "TokensRise"}, false},
		"missing counterexample":    {complete, scenario{violates: "OneHolder"}, false},
		"unreached goal":            {complete, scenario{reaches: []string{"Release"}}, false},
		"out of memory":             {"pan: reached -DMEMLIM bound\nWarning: Search not completed\n" + complete, scenario{}, false},
		"too deep":                  {"error: max search depth too small\n" + complete, scenario{}, false},
		"other error":               {"pan:1: block in d_step seq (at depth 3)\nerrors: 1\n", scenario{}, false},
		"no report":                 {"", scenario{}, false},
	} {
		err := result{c.output}.compare(c.scenario)
		if (err == nil) != c.passes {
			t.Errorf("%s: got %v, want a pass: %t", name, err, c.passes)
		}
	}
}
