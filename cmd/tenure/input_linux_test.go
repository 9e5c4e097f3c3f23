package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestVersionCommandEqualsTheFlag(t *testing.T) {
	t.Setenv("TENURE_TTL", "soon")
	c := cli{T: t}
	c.want(0, c.want(0, "tenure version ", "--version"), "version")
}

func TestIgnoredVariablesGetAWarning(t *testing.T) {
	c, _, _ := onCassandra(t)
	path := filepath.Join(t.TempDir(), "session")
	for name, text := range map[string]string{
		"TENURE_SESSION_FILE":      `"TENURE_SESSION_FILE" is ignored; pass --session-file`,
		"TENURE_ONCE_PER":          "pass --once-per",
		"TENURE_KAFKA_PASWORD":     `"TENURE_KAFKA_PASWORD" is ignored`,
		"tenure_ttl":               "name it TENURE_TTL",
		console.BOM + "TENURE_TTL": `"\ufeffTENURE_TTL" is ignored`,
		"TENURE_TTL ":              "name it TENURE_TTL",
	} {
		t.Setenv(name, path)
		if out := c.want(0, text, "run", "job", "--", "true"); strings.Contains(out, path) {
			t.Errorf("the value is shown: %s", out)
		}
		t.Setenv(name, "")
	}
	t.Setenv("TENURE_SESSION_FILE", path)
	t.Setenv("TENURE_TICK", "2026-01-01T00:00:00Z")
	c.wantSilence("run", "--session-file", path, "job", "--", "true")
}

func TestOddNamesGetAWarningAndKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	const text = "has white space at an end, or an unprintable character"
	for _, name := range []string{"job\r", console.BOM + "job", "job ", " job", "a\u00a0b", "a\u200bb"} {
		if out := c.want(0, text, "run", name, "--", "sh", "-c", `echo "<$TENURE_RESOURCE>"`); !strings.Contains(out, "<"+name+">") {
			t.Errorf("the name %q was changed: %s", name, out)
		}
		c.want(0, text, "holder", name)
	}
	for _, name := range []string{"Job", "café", "日次レポート", "a b/c-d"} {
		c.wantSilence("run", name, "--", "true", "–", " ")
	}
	c.want(0, `--owner "web\r" `+text, "run", "--owner=web\r", "job", "--", "true")
	c.want(console.ExitUsage, "UTF-8", "run", "\xff\xfejob", "--", "true")
	c.want(console.ExitUsage, "dash U+2013", "run", "–no-wait", "job", "--", "true")
	c.want(console.ExitUsage, "dash U+2014", "run", "job", "—", "true")
	c.want(console.ExitUsage, "dash U+2013", "members", "–json")
	c.want(console.ExitUsage, `"list\r"`, "list\r")
}

func TestTypedSchedules(t *testing.T) {
	c, _, _ := onCassandra(t)
	run := func(schedule string) []string {
		return []string{"run", "--once-per", schedule, "job", "--", "sh", "-c", "echo $TENURE_TICK; exit 3"}
	}
	c.want(console.ExitUsage, "U+2013", run("0 9–17 * * *")...)
	t.Setenv("TZ", "Asia/Tokio")
	c.want(console.ExitUsage, `TZ is "Asia/Tokio"`, run("@daily")...)
	c.want(0, "", "run", "--once-per=24h", "other", "--", "true")
	t.Setenv("TZ", "Asia/Tokyo ")
	c.want(console.ExitUsage, "white space", run("@daily")...)
	t.Setenv("TZ", "JST-9")
	c.want(3, "T15:00:00Z", run(console.BOM+"@daily\r\n")...)
	c.want(3, `ignores "~17"`, run("0 0~17 * * *")...)
}

func executableFile(t *testing.T, text string) string {
	syscall.ForkLock.RLock() // A file that a child has open for writing cannot be executed.
	defer syscall.ForkLock.RUnlock()
	path := filepath.Join(t.TempDir(), "script")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o700))
	return path
}

func TestScriptWithoutItsInterpreterExitsWith127(t *testing.T) {
	t.Parallel()
	c, _, _ := onCassandra(t)
	for _, text := range []string{"#!/bin/sh\r\ntrue\r\n", "#!/bin/missing -e\n", "#!/bin/sh\u00a0-e\n"} {
		script := executableFile(t, text)
		c.want(127, "the interpreter of "+script+" was not found", "run", "job", "--", script)
	}
	c.wantSilence("run", "job", "--", executableFile(t, "#! /bin/sh -e\ntrue\n"))
}

// inner returns the words that start tenure from a command.
func (c cli) inner(args ...string) []string {
	self, err := os.Executable()
	testutil.Must(c.T, err)
	return slices.Concat([]string{"bash", "-c", `exec -a tenure "$0" "$@"`, self}, c.flags, args)
}

func TestRunInsideARunOfTheSameNameIsRefused(t *testing.T) {
	onEachBackend(t, func(c cli) {
		const refusal = "is held by the run that has started this one"
		outer := []string{"run", "job", "--"}
		same := c.inner("run", "--timeout=30s", "job", "--", "true")
		c.want(console.ExitRunFailed, refusal, slices.Concat(outer, same)...)
		c.want(console.ExitRunFailed, refusal, slices.Concat(outer, []string{"env", "-i"}, c.inner("run", "other", "--"), same)...)
		elsewhere, _, _ := onCassandra(c.T)
		c.want(0, "inner", slices.Concat(outer, elsewhere.inner("run", "job", "--", "echo", "inner"))...)
		if c.flags[0] == "--kafka" {
			c.flags = append(c.flags, "--group=app")
			c.want(console.ExitRunFailed, refusal, slices.Concat([]string{"run", "--queue", "job", "--"}, c.inner("run", "--timeout=30s", "job", "--", "true"))...)
		}
	})
}

func TestRunThatADaemonStartsWaitsForTheLock(t *testing.T) {
	testutil.SkipIfShort(t) // The inner run must start within the 3 s of the outer one.
	t.Parallel()
	c, _, _ := onCassandra(t)
	done := filepath.Join(t.TempDir(), "done")
	c.want(0, "", slices.Concat([]string{"run", "job", "--", "sh", "-c", `setsid "$@" >/dev/null 2>&1 & sleep 3`, "sh"}, c.inner("run", "job", "--", "touch", done))...)
	testutil.Until(t, patience, "the inner command has run", func() bool {
		_, err := os.Stat(done)
		return err == nil
	})
}

func TestDetachedRunThatKeepsWaitingForItsOuterRunSaysSo(t *testing.T) {
	testutil.SkipIfShort(t) // The message is due only 3 s before the timeout.
	t.Parallel()
	c, _, _ := onCassandra(t)
	c.want(console.ExitNotAcquired, "neither will end", slices.Concat([]string{"run", "job", "--", "setsid"}, c.inner("run", "--timeout=13s", "job", "--", "true"))...)
}

func TestTickOfAnOuterRunIsNotPassedOn(t *testing.T) {
	c, _, _ := onCassandra(t)
	t.Setenv("TENURE_TICK", "2026-01-01T00:00:00Z")
	c.want(0, "<unset>", "run", "job", "--", "sh", "-c", `echo "<${TENURE_TICK-unset}>"`)
}

func TestCommandThatCannotStartFailsItsTick(t *testing.T) {
	onEachBackend(t, func(c cli) {
		flag, _ := daily()
		for status, command := range map[int]string{127: "./missing.sh", 126: endpointtest.File(c.T, "")} {
			c.want(status, command, "run", flag, "job", "--", command)
			if row := c.jobStatus("job"); row.State != "failed" || !strings.Contains(row.Error, command) {
				c.Errorf("the job's status is %+v", row)
			}
		}
		c.want(0, "ran", "run", flag, "job", "--", "echo", "ran")
		c.want(127, "missing.sh", "run", flag, "job", "--", "./missing.sh")
		if row := c.jobStatus("job"); row.State != "completed" {
			c.Errorf("the status of a completed tick is %+v", row)
		}
		c.want(127, "missing.sh", "run", flag, "--at-most-once", "once", "--", "./missing.sh")
		c.want(0, "ran", "run", flag, "--at-most-once", "once", "--", "echo", "ran")
	})
}
