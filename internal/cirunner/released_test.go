//go:build linux

package cirunner_test

import (
	"strings"
	"testing"
)

func TestReleasedModuleKeepsItsInternalImports(t *testing.T) {
	p := newProject(t)
	p.shell("mkdir -p nested internal/wait")
	p.write("internal/wait/wait.go", "package wait\nconst Old = 1\n")
	p.write("nested/nested.go", "package nested\nimport \"project/internal/wait\"\nconst Limit = wait.Old\n")
	p.write("nested/go.mod", "module project/nested\ngo 1.26\nrequire project v0.0.0\nreplace project => ../\n")
	p.shell("commit; git rev-parse HEAD >.ci/released; .ci/released-modules")

	p.shell("sed -i s/Old/New/ internal/wait/wait.go nested/nested.go; commit; git rev-parse HEAD >>.ci/released")
	output, err := p.command(".ci/released-modules").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "undefined: wait.Old") {
		t.Errorf("the check ended with %v, want a failure that names wait.Old:\n%s", err, output)
	}
}
