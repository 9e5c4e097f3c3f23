//go:build linux

// Package cirunner_test tests the scripts in .ci on small repositories.
package cirunner_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// project is a repository with the scripts of .ci and one commit.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	testutil.SkipIfShort(t)
	t.Parallel()
	p := project{t, t.TempDir()}
	testutil.Must(t, os.CopyFS(filepath.Join(p.dir, ".ci"), os.DirFS("../../../.ci")))
	p.write("go.mod", "module project\n\ngo 1.26\n")
	p.shell("git init -q -b main; commit")
	return p
}

// shell runs commands that must succeed. The command "commit" commits all files.
func (p project) shell(commands string) {
	p.t.Helper()
	const commit = "commit() { git add -A; git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change; }\n"
	if output, err := p.command("bash", "-ec", commit+commands).CombinedOutput(); err != nil {
		p.t.Fatalf("%v: %s", err, output)
	}
}

func (p project) write(name, text string) {
	testutil.Must(p.t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o644))
}

// command ignores the settings of a run that contains this test, so that it cannot change that run's repository.
func (p project) command(name string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(p.t.Context(), name, arguments...)
	cmd.Dir = p.dir
	for _, variable := range cmd.Environ() {
		if !strings.HasPrefix(variable, "TENURE_") && !strings.HasPrefix(variable, "GIT_") && !strings.HasPrefix(variable, "GOWORK=") {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	return cmd
}
