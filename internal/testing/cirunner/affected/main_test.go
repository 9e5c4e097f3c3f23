package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func source(folders ...string) *fstest.MapFile {
	text := "package p\n"
	for _, folder := range folders {
		text += fmt.Sprintf("import %q\n", modulePrefix+folder)
	}
	return &fstest.MapFile{Data: []byte(text)}
}

func TestChangedFileSelectsPartsAndPackages(t *testing.T) {
	tree := fstest.MapFS{
		".ci/subjects":                  {Data: []byte("# comment\nsuite:lock lock deploy/*\n")},
		"deploy/unit.service":           {},
		"core/core.go":                  source(),
		"internal/wait/wait.go":         source(),
		"lock/lock.go":                  source("core"),
		"lock/lock_windows.go":          source("internal/wait"),
		"lock/lock_test.go":             source("locktest"),
		"locktest/suite.go":             source(),
		"integration/lock/lock_test.go": source("lock", "locktest"),
	}
	for file, want := range map[string]string{
		"lock/lock.go":                  "suite:lock integration/lock lock",
		"lock/deleted.go":               "suite:lock integration/lock lock",
		"lock/web/embedded page.html":   "suite:lock integration/lock lock",
		"lock/lock_test.go":             "lock",
		"lock/testdata/input.go":        "lock",
		"internal/wait/wait.go":         "suite:lock integration/lock internal/wait lock",
		"core/core.go":                  "core integration/lock lock",
		"locktest/suite.go":             "suite:lock integration/lock lock locktest",
		"integration/lock/lock_test.go": "suite:lock integration/lock",
		"integration/go.sum":            "suite:lock integration/lock",
		"integration/go.mod":            "",
		"go.mod":                        "suite:lock core integration/lock internal/wait lock locktest",
		"deploy/unit.service":           "suite:lock",
		"LICENSE":                       "",
	} {
		var output strings.Builder
		testutil.Must(t, run(tree, strings.NewReader(file+"\n"), &output))
		names := strings.NewReplacer("part ", "", "package ", "", "\n", " ").Replace(output.String())
		if got := strings.TrimSpace(names); got != want {
			t.Errorf("%s selects %q, want %q", file, got, want)
		}
	}
}

func TestSubjectMustExist(t *testing.T) {
	_, err := readParts(fstest.MapFS{".ci/subjects": {Data: []byte("suite:lock renamed")}})
	if err == nil || !strings.Contains(err.Error(), "renamed") {
		t.Errorf("the error is %v, want one that names the subject", err)
	}
}

func TestEveryPackageSelectsAPart(t *testing.T) {
	g, err := readGraph(repository)
	testutil.Must(t, err)
	parts, err := readParts(repository)
	testutil.Must(t, err)
	parts = slices.DeleteFunc(parts, func(p part) bool { return p.name == "ports:builds" }) // It runs no test.
	withoutServers := []string{                                                             // Tools, benchmarks, helpers of unit tests, and examples that their own tests run on fakes.
		"integration", "integration/throughput", "internal/testing/cirunner", "internal/testing/cirunner/affected", "internal/testing/cirunner/promised", "internal/testing/mutants",
		"internal/testing/recoverysweep", "internal/testing/sessionfiletest", "internal/testing/slowlink", "kafka/internal/kafkatest", "kafka/workertest", "cmd/tenure/internal/endpoint/endpointtest",
		"examples/journal", "examples/leader", "examples/orders", "examples/schedule", "examples/sink", "examples/streams", "examples/worker",
	}
	for folder := range g {
		selects := func(p part) bool { return p.isAffected(g, []string{folder + "/new.go"}) }
		if !slices.ContainsFunc(parts, selects) && !isGroup(folder) && !slices.Contains(withoutServers, folder) {
			t.Errorf("a change to %s selects no long tests; add it to .ci/subjects", folder)
		}
	}
}
