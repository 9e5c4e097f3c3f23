//go:build linux

package cirunner_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const library = "github.com/tenure-go/tenure"

// newModules returns a project in which the module examples/app imports the module nested, which imports the library.
func newModules(t *testing.T) project {
	p := newProject(t)
	p.shell("mkdir -p nested examples/app")
	p.write("go.mod", "module "+library+"\n\ngo 1.26\n")
	p.write("library.go", "package tenure\n\nconst Shown, Other = 1, 2\n")
	p.write("README.md", "Use `tenure.Shown`.\n")
	testutil.Must(t, os.CopyFS(filepath.Join(p.dir, "internal/testing/cirunner/promised"), os.DirFS("promised")))
	p.shell("rm internal/testing/cirunner/promised/*_test.go")
	p.write("nested/nested.go", "package nested\n\nimport _ \""+library+"\"\n")
	p.write("examples/app/app.go", "package app\n\nimport _ \""+library+"/nested\"\n")
	p.write("examples/Dockerfile", "FROM ghcr.io/tenure-go/tenure:v0.0.1\n")
	p.write("CHANGELOG.md", "## v0.10.0\nlater\n## v0.9.0\n### Added\n[a](docs/a.md#b), [c](#d), [e](https://example.com)\n## v0.8.0\nearlier\n")
	p.shell("library=" + library + `
		git config user.name test
		git config user.email test@example.com
		go -C nested mod init $library/nested
		go -C nested mod edit -require $library@v0.0.0 -replace $library=..
		go -C examples/app mod init $library/examples/app
		go -C examples/app mod edit -require $library/nested@v0.0.0 -replace $library=../.. -replace $library/nested=../../nested
		commit`)
	return p
}

// output returns what commands print. They must succeed.
func (p project) output(commands string) string {
	p.t.Helper()
	output, err := p.command("bash", "-ec", commands).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v: %s", commands, err, output)
	}
	return strings.TrimSpace(string(output))
}

func (p project) wantOutput(commands, want string) {
	p.t.Helper()
	if got := p.output(commands); got != want {
		p.t.Errorf("%s printed %q, want %q", commands, got, want)
	}
}

// wantRefusal runs .ci/release, which must fail and change nothing.
func (p project) wantRefusal(want string, arguments ...string) {
	p.t.Helper()
	const state = "git show-ref --head; git status --porcelain; git diff HEAD"
	before := p.output(state)
	output, err := p.command(".ci/release", arguments...).CombinedOutput()
	if err == nil || !strings.Contains(string(output), want) {
		p.t.Errorf("%q: %v, want a failure with %q: %s", arguments, err, want, output)
	}
	p.wantOutput(state, before)
}

const requiredVersions = "grep -hoE 'v0[^ ]+' nested/go.mod examples/app/go.mod | sort -u"

func TestReleaseGivesAllModulesOneVersion(t *testing.T) {
	p := newModules(t)
	p.shell(".ci/release tag v0.9.0; .ci/release tag v0.10.0; .ci/release check")
	p.wantOutput("git status --porcelain", "")
	p.wantOutput("cat .ci/promised", "tenure.Shown")
	p.wantRefusal("HEAD does not have the tag", "verify", "v0.10.0")

	p.shell("git switch --detach $(tail -n 1 .ci/released); .ci/release verify v0.10.0")
	p.wantOutput("git tag --points-at HEAD", "examples/app/v0.10.0\nnested/v0.10.0\nv0.10.0")
	p.wantOutput(requiredVersions, "v0.10.0")
	p.wantOutput("cat examples/Dockerfile", "FROM ghcr.io/tenure-go/tenure:v0.10.0")

	p.shell("git tag -d nested/v0.10.0")
	p.wantRefusal("does not have the tag nested/v0.10.0", "verify", "v0.10.0")
}

func TestPrintedCommandsDiscardOrPublishARelease(t *testing.T) {
	p := newModules(t)
	before := p.output("git show-ref")
	p.shell(".ci/release tag v0.9.0 | tail -n 1 | bash -e")
	p.wantOutput("git show-ref", before)

	p.shell("git init -q --bare .git/remote; git remote add origin .git/remote")
	p.shell(".ci/release tag v0.9.0 | grep 'git push' | bash -e")
	p.wantOutput("git -C .git/remote show-ref", p.output("git show-ref --heads --tags"))
}

func TestRefusedReleaseChangesNothing(t *testing.T) {
	p := newModules(t)
	p.shell("git tag v0.9.0")
	p.wantRefusal("instead of v0.9.0", "verify", "v0.9.0")
	for version, want := range map[string]string{
		"0.10.0": "must look like", "v0.10": "must look like", "v0.010.0": "must look like", "v2.0.0": "below v2",
		"v0.9.0": "exists", "v0.8.0": "precedes", "v0.11.0": "has no section",
	} {
		p.wantRefusal(want, "tag", version)
	}
	p.write("library.go", "package tenure // edited\n")
	p.wantRefusal("has changes", "tag", "v0.10.0")
	p.shell("commit; git switch -c feature")
	p.wantRefusal("not on main", "tag", "v0.10.0")

	// Git refuses the last of the tags, because its name is a folder of tags.
	p.shell("git switch main; git tag v0.10.0/other")
	p.wantRefusal("nothing was released", "tag", "v0.10.0")
}

func TestPinSortsAfterTheLastTag(t *testing.T) {
	p := newModules(t)
	for _, step := range []struct{ commands, want string }{
		{"true", `v0\.0\.0-\d{14}-HEAD`},
		{"commit; .ci/release tag v0.9.0", `v0\.9\.1-0\.\d{14}-HEAD`},
		{"git reset --hard v0.9.0", `v0\.9\.0`},
	} {
		p.shell(step.commands + "; .ci/release pin")
		want := strings.Replace(step.want, "HEAD", p.output("git rev-parse --short=12 HEAD"), 1)
		got := p.output(requiredVersions)
		matches, err := regexp.MatchString("^"+want+"$", got)
		testutil.Must(t, err)
		if !matches {
			t.Errorf("after %q, the modules require %q, want %s", step.commands, got, want)
		}
	}
}

func TestReleaseNotesAreOneSectionWithAbsoluteLinks(t *testing.T) {
	const files = "https://" + library + "/blob/v0.9.0/"
	newModules(t).wantOutput(".ci/release notes v0.9.0",
		"### Added\n[a]("+files+"docs/a.md#b), [c]("+files+"CHANGELOG.md#d), [e](https://example.com)")
}
