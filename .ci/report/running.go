package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

// shownTests limits the length of a line of progress.
const shownTests = 3

// describeRunning counts the ended tests, and names those that have run longest. It returns "" if no test is running.
func describeRunning(files []string) string {
	running := map[string]time.Time{}
	ended := 0
	for _, name := range files {
		events, _ := os.ReadFile(name) // A step creates its file with its first test.
		for line := range bytes.Lines(events) {
			var e event
			if json.Unmarshal(line, &e) != nil || e.Test == "" {
				continue
			}
			test := path.Base(e.Package) + "." + e.Test
			switch e.Action {
			case "run", "cont":
				running[test] = e.Time
			case "pause":
				delete(running, test)
			case "pass", "fail", "skip":
				delete(running, test)
				ended++
			}
		}
	}
	if len(running) == 0 {
		return ""
	}
	tests := slices.SortedFunc(maps.Keys(running), func(a, b string) int { return running[a].Compare(running[b]) })
	var oldest []string
	for _, test := range tests[:min(shownTests, len(tests))] {
		oldest = append(oldest, fmt.Sprintf("%s (%.0fs)", test, time.Since(running[test]).Seconds()))
	}
	return fmt.Sprintf("%d tests have ended; the oldest of %d running: %s", ended, len(running), strings.Join(oldest, ", "))
}
