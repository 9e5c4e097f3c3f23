package procgroup

import (
	"bytes"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Fields of /proc/PID/stat after the command name.
const stateField, parentField, sessionField, threadsField = 0, 1, 3, 17

// stat returns those fields. They are empty if the process has gone or is hidden.
func stat(pid int) []string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
}

func isZombie(fields []string) bool {
	return len(fields) > threadsField && fields[stateField] == "Z" && fields[threadsField] == "1" // The state is that of the main thread.
}

// IsZombie reports whether a process has exited, and was not collected yet.
func IsZombie(pid int) bool { return isZombie(stat(pid)) }

// sameNamespace reports whether /proc has the ids that this process uses. After `unshare --pid`, it can have those of the host.
var sameNamespace = sync.OnceValue(func() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
})

// numbered yields the numbers among the names in a directory.
func numbered(directory string) iter.Seq[int] {
	return func(yield func(int) bool) {
		entries, _ := os.ReadDir(directory)
		for _, entry := range entries {
			if n, err := strconv.Atoi(entry.Name()); err == nil && !yield(n) {
				return
			}
		}
	}
}

// Parent returns 0 if the parent is unknown.
func Parent(pid int) int {
	fields := stat(pid)
	if !sameNamespace() || len(fields) <= parentField {
		return 0
	}
	parent, _ := strconv.Atoi(fields[parentField])
	return parent
}

// listsChildren reports whether the kernel has CONFIG_PROC_CHILDREN.
var listsChildren = sync.OnceValue(func() bool {
	_, err := os.Stat("/proc/thread-self/children")
	return err == nil
})

// Children returns the children of a process, including zombies. It can miss one if the process collects another meanwhile.
func Children(pid int) []int {
	switch {
	case !sameNamespace():
		return nil
	case listsChildren():
		return listedChildren(pid)
	}
	return scannedChildren(pid)
}

func listedChildren(pid int) (children []int) {
	for thread := range numbered(fmt.Sprintf("/proc/%d/task", pid)) {
		list, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, thread))
		for field := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(field); err == nil {
				children = append(children, child)
			}
		}
	}
	return children
}

func scannedChildren(pid int) (children []int) {
	for other := range numbered("/proc") {
		if Parent(other) == pid {
			children = append(children, other)
		}
	}
	return children
}

// Name returns the name of a process's program, also for a zombie, or "".
func Name(pid int) string {
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	return strings.TrimSuffix(string(name), "\n")
}

// Describe names a process for a message.
func Describe(pid int) string {
	name := Name(pid)
	if name == "" {
		return fmt.Sprint("process ", pid)
	}
	return fmt.Sprintf("process %d (%q)", pid, name)
}

// Opening yields a process for each visible descriptor of a file. The file must have been opened by a path that is no
// symbolic link.
func Opening(file os.FileInfo) iter.Seq[int] {
	return func(yield func(int) bool) {
		for pid := range numbered("/proc") {
			for fd := range numbered(fmt.Sprintf("/proc/%d/fd", pid)) {
				link := fmt.Sprintf("/proc/%d/fd/%d", pid, fd)
				if target, _ := os.Readlink(link); filepath.Base(target) != file.Name() { // Stat could hang on another file system.
					continue
				}
				opened, err := os.Stat(link)
				if err == nil && os.SameFile(opened, file) && !yield(pid) {
					return
				}
			}
		}
	}
}

// session returns "" if the process has gone.
func session(pid int) string {
	if fields := stat(pid); len(fields) > sessionField {
		return fields[sessionField]
	}
	return ""
}

// Ancestors returns those ancestors of this process that it may read, the parent first.
func Ancestors() (ancestors []Ancestor) {
	own := session(os.Getpid())
	for pid := Parent(os.Getpid()); pid > 1; pid = Parent(pid) {
		if text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)); err == nil {
			ancestors = append(ancestors, Ancestor{Environment: strings.Split(string(text), "\x00"), SameSession: session(pid) == own})
		}
	}
	return ancestors
}
