package cluster

import (
	"fmt"
	"os"
	"path/filepath"
)

// Snapshot copies some of a frozen node's folders, such as "data" and "commitlog", into the empty directory dir.
// restore kills the node and puts the copies back. The node must be a JVM process.
func (n *Node) Snapshot(dir string, folders ...string) (restore func() error, err error) {
	if n.State() != Frozen {
		return nil, fmt.Errorf("cluster: snapshot %s: it is %s; freeze it first", n.name, n.State())
	}
	// The process is asked for its folder, because a shared cluster's nodes belong to another process.
	home, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", n.PID()))
	if err != nil || filepath.Dir(filepath.Dir(home)) != networksFolder() {
		return nil, fmt.Errorf("cluster: snapshot %s: it is not a JVM process that this package started", n.name)
	}
	replace := func(to, from string) error {
		for _, f := range folders {
			if err := os.RemoveAll(filepath.Join(to, f)); err != nil {
				return err
			}
			if err := os.CopyFS(filepath.Join(to, f), os.DirFS(filepath.Join(from, f))); err != nil {
				return err
			}
		}
		return nil
	}
	return func() error {
		if err := n.Kill(); err != nil {
			return err
		}
		return replace(home, dir)
	}, replace(dir, home)
}
