package child

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// builds has the binaries and the sources of releases, which all tests of this process share.
var builds struct {
	root    string   // Empty outside WithBuilds.
	folders sync.Map // The values are of type func() (folder string, err error).
}

// WithBuilds lets the tests build programs, and removes those after the last test:
//
//	func TestMain(m *testing.M) { os.Exit(cluster.Run(child.WithBuilds(m))) }
func WithBuilds(m *testing.M) interface{ Run() int } { return buildingTests{m} }

type buildingTests struct{ m *testing.M }

func (b buildingTests) Run() int {
	root, err := os.MkdirTemp("", "tenure-builds-")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer os.RemoveAll(root)
	builds.root = root
	return b.m.Run()
}

// Tree is one version of the repository's files.
type Tree struct {
	name string // It is part of each binary's path, so that a failure shows the version.
	root string
}

// WorkTree is the current version. A suite's tests run in the suite's folder, two levels below it.
var WorkTree = Tree{name: "current", root: "../.."}

// Releases returns the short hashes of the commits in .ci/released, oldest first.
func Releases(t testing.TB) (commits []string) {
	t.Helper()
	text, err := os.ReadFile(WorkTree.Path(".ci/released"))
	if err != nil {
		t.Fatal(err)
	}
	for hash := range strings.FieldsSeq(string(text)) {
		commits = append(commits, hash[:7])
	}
	return commits
}

// PreviousRelease returns the last of [Releases]. Only its processes can run beside current ones.
func PreviousRelease(t testing.TB) (commit string) {
	t.Helper()
	commits := Releases(t)
	return commits[len(commits)-1]
}

// Release extracts a commit, once for all tests. The folders in fromWorkTree replace those of the commit, so that a current test
// program can be built against a released library.
func Release(t testing.TB, commit string, fromWorkTree ...string) Tree {
	t.Helper()
	const script = `set -euo pipefail
		work=$1 commit=$2 tree=$3
		shift 3
		git -C "$work" archive "$commit" | tar -x -C "$tree"
		for folder; do
			rm -rf "$tree/$folder"
			cp -r "$work/$folder" "$tree/$folder"
		done`
	root, err := fillOnce(t, commit, fromWorkTree, func(folder string) *exec.Cmd {
		return exec.Command("bash", slices.Concat([]string{"-c", script, "extract", WorkTree.root, commit, folder}, fromWorkTree)...)
	})
	if err != nil {
		t.Fatalf("extracting %s, which needs a clone with its history: %v", commit, err)
	}
	return Tree{name: commit, root: root}
}

// Path locates a file or folder of the repository in this tree.
func (tree Tree) Path(name string) string { return filepath.Join(tree.root, name) }

// Tenure builds the tenure command.
func (tree Tree) Tenure(t testing.TB) (binary string) {
	t.Helper()
	return tree.Build(t, ".", "./cmd/tenure")
}

// Build runs go build in a module's folder, once for all tests that pass the same arguments. The last argument names the package.
// The program does not inherit the test's -race, so its memory figures are those of users.
func (tree Tree) Build(t testing.TB, module string, args ...string) (binary string) {
	t.Helper()
	return tree.compile(t, "build", module, args)
}

// BuildTests builds the test binary of a package, once for all tests.
func (tree Tree) BuildTests(t testing.TB, module, pkg string) (binary string) {
	t.Helper()
	return tree.compile(t, "test", module, []string{"-c", pkg})
}

func (tree Tree) compile(t testing.TB, verb, module string, args []string) (binary string) {
	t.Helper()
	command := []string{verb, "-C", tree.Path(module)}
	folder, err := fillOnce(t, tree.name, slices.Concat(command, args), func(folder string) *exec.Cmd {
		return exec.Command("go", slices.Concat(command, []string{"-o", folder + "/"}, args)...)
	})
	if err != nil {
		t.Fatalf("building %v of version %s: %v", args, tree.name, err)
	}
	files, err := os.ReadDir(folder)
	if err != nil || len(files) != 1 {
		t.Fatalf("building %v of version %s gave %v, %v; want one binary", args, tree.name, files, err)
	}
	return filepath.Join(folder, files[0].Name())
}

// fillOnce returns a folder that a command has filled. Only the first call with a version and a key runs its command, and the
// others wait for that result. So the command must not depend on the context of one test.
func fillOnce(t testing.TB, version string, key []string, command func(folder string) *exec.Cmd) (folder string, err error) {
	t.Helper()
	if builds.root == "" {
		t.Fatal("a build needs child.WithBuilds in this package's TestMain")
	}
	fill := sync.OnceValues(func() (string, error) {
		folder, err := os.MkdirTemp(builds.root, version+"-")
		if err != nil {
			return "", err
		}
		if out, err := command(folder).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%w\n%s", err, out)
		}
		return folder, nil
	})
	first, _ := builds.folders.LoadOrStore(version+" "+strings.Join(key, " "), fill)
	return first.(func() (string, error))()
}
