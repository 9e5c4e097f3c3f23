// Report reads the JSON of go test and says what failed, was skipped and ran.
//
//	report NAME < JSON          the output of every failed test, then a count
//	report total FILE...        the last messages of every failed test, then a count over several runs
//	report running FILE...      the tests that have not ended, for a run in progress
//
// It exits 1 if a test failed, if a package did not build, if none ran, or if one
// was skipped for any other reason than a capability that an adapter declares not
// to have ("not applicable: …") or the size of the run ("left out: …").
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
	Time                          time.Time
}

type counts struct {
	passed, failed, skipped int
	missing                 int // of the skipped, those that should have run
	broken                  []string
	digest                  strings.Builder // the failed tests and missing ones, with their last messages
}

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: report NAME < JSON, report total FILE..., or report running FILE...")
		os.Exit(2)
	}
	if os.Args[1] == "running" {
		fmt.Println(describeRunning(os.Args[2:]))
		return
	}
	var c counts
	if os.Args[1] == "total" {
		for _, name := range os.Args[2:] {
			f, err := os.Open(name)
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(2)
			}
			c.read(f, false)
			f.Close()
		}
		fmt.Print(c.digest.String())
		fmt.Printf("%d passed, %d failed, %d skipped\n", c.passed, c.failed+len(c.broken), c.skipped)
	} else {
		c.read(os.Stdin, true)
		fmt.Printf("%s: %d passed, %d failed, %d skipped\n", os.Args[1], c.passed, c.failed+len(c.broken), c.skipped)
	}
	if c.failed > 0 || c.missing > 0 || len(c.broken) > 0 || c.passed == 0 {
		os.Exit(1)
	}
}

// read counts a stream of events; show prints the output of what failed or was
// skipped, and the log lines that tests mark as figures.
func (c *counts) read(r io.Reader, show bool) {
	output := map[string]*strings.Builder{}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 16<<20)
	failedTests := map[string]bool{}
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			if show {
				fmt.Println(lines.Text())
			}
			continue
		}
		key := e.Package + " " + e.Test
		switch e.Action {
		case "output", "build-output":
			if output[key] == nil {
				output[key] = &strings.Builder{}
			}
			output[key].WriteString(e.Output)
			if show && strings.Contains(e.Output, "FIGURE ") {
				fmt.Println(strings.TrimSpace(e.Output))
			}
		case "pass":
			if e.Test != "" {
				c.passed++
				if show && e.Elapsed >= 20 && !strings.Contains(e.Test, "/") {
					fmt.Printf("slow %s %.0fs\n", e.Test, e.Elapsed)
				}
			} else if show {
				fmt.Printf("ok   %s %v\n", e.Package, time.Duration(e.Elapsed*float64(time.Second)))
			}
		case "fail", "build-fail":
			if e.Test != "" {
				c.failed++
				failedTests[e.Package] = true
				c.addToDigest("FAIL "+key, text(output[key]))
			} else if e.Package != "" && !failedTests[e.Package] {
				c.broken = append(c.broken, e.Package)
				c.addToDigest("FAIL "+key, text(output[key]))
			}
			if show {
				fmt.Printf("FAIL %s\n%s", key, text(output[key]))
			}
			if e.Test == "" {
				c.reportUnfinished(e.Package, output, show)
			}
		case "skip":
			if e.Test != "" {
				c.skipped++
				if strings.Contains(text(output[key]), "not applicable: ") || strings.Contains(text(output[key]), "left out: ") {
					break
				}
				c.missing++
				c.addToDigest("SKIP "+key, text(output[key]))
				if show {
					fmt.Printf("SKIP %s\nA skip fails the step, unless its message has \"left out: \" or \"not applicable: \".\n%s", key, text(output[key]))
				}
			}
		}
		if e.Action == "pass" || e.Action == "fail" || e.Action == "skip" {
			delete(output, key)
		}
	}
}

// reportUnfinished reports the tests that were running when a package's test binary died. The stacks are in the output of one of them.
func (c *counts) reportUnfinished(pkg string, output map[string]*strings.Builder, show bool) {
	for _, key := range slices.Sorted(maps.Keys(output)) {
		test, inPackage := strings.CutPrefix(key, pkg+" ")
		if !inPackage || test == "" {
			continue
		}
		printed := text(output[key])
		delete(output, key)
		if strings.HasSuffix(printed, "=== PAUSE "+test+"\n") { // It has not begun its work.
			continue
		}
		c.addToDigest("UNFINISHED "+key, printed)
		if show {
			fmt.Printf("UNFINISHED %s\n%s", key, printed)
		}
	}
}

func text(b *strings.Builder) string {
	if b == nil {
		return ""
	}
	return b.String()
}

// The digest lists the failed tests at the end of the log. These limits on its lines for each test, and on their length, keep it short.
const (
	digestMessages = 7
	digestWidth    = 240
)

var testMessage = regexp.MustCompile(`^\s+\S+\.go:\d+: |^panic: |^WARNING: DATA RACE`)

// addToDigest adds the first line of each of a test's last messages. The cause of a failure is usually among them, while the start
// of the output has only the logs of the set-up.
func (c *counts) addToDigest(heading, output string) {
	var messages []string
	for line := range strings.Lines(output) {
		if testMessage.MatchString(line) && !strings.Contains(line, "FIGURE ") {
			messages = append(messages, strings.TrimSpace(line))
		}
	}
	fmt.Fprintln(&c.digest, heading)
	for _, message := range messages[max(0, len(messages)-digestMessages):] {
		fmt.Fprintf(&c.digest, "    %.*s\n", digestWidth, message)
	}
}
