//go:build linux

package cirunner_test

import (
	"strings"
	"testing"
)

func TestPinMustHaveTheLastRelease(t *testing.T) {
	p := newProject(t)
	const check = `commit() { git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m "$1"; }
[ -d nested ] || { commit release && git rev-parse HEAD >.ci/released && commit later && mkdir nested; }
echo "require github.com/tenure-go/tenure v0.0.0-20260101000000-$(git rev-parse --short=12 "$0")" >nested/go.mod
git add nested && .ci/release check`
	for pinned, want := range map[string]string{
		"HEAD": "", "HEAD~1": "", "HEAD~2": "precedes the last release", strings.Repeat("1", 40): "is not in the history",
	} {
		output, err := p.command("bash", "-c", check, pinned).CombinedOutput()
		if (err == nil) != (want == "") || !strings.Contains(string(output), want) {
			t.Errorf("%s: %v, want %q in: %s", pinned, err, want, output)
		}
	}
}
