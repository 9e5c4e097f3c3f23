//go:build linux || darwin || freebsd

package supervisor

import (
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// descendants are the processes below root. On Linux, root adopts their orphans, so none can leave. On other systems there are none,
// and only the process group is known.
type descendants struct {
	root   int   // It is 0 if there are none.
	spared []int // Children of root that are left out, together with their own descendants.
}

func (d descendants) children() []int {
	if d.root == 0 {
		return nil
	}
	return slices.DeleteFunc(childrenOf(d.root), func(pid int) bool { return slices.Contains(d.spared, pid) })
}

// isDaemon reports whether a process is neither in this session nor in one that the command leads.
func isDaemon(pid, command int) bool {
	own, _ := unix.Getsid(0)
	session, err := unix.Getsid(pid)
	return err == nil && session != own && session != command
}

// withoutDaemons spares the children that are daemons at this moment.
func (d descendants) withoutDaemons(command int) descendants {
	daemons := slices.DeleteFunc(d.children(), func(pid int) bool { return !isDaemon(pid, command) })
	return descendants{d.root, slices.Concat(d.spared, daemons)}
}

// all lists parents before their children, so that a script is signalled before it can continue with its next line.
func (d descendants) all() []int {
	pids := d.children()
	for i := 0; i < len(pids); i++ {
		pids = append(pids, childrenOf(pids[i])...)
	}
	return pids
}

// signalEach reports whether s has reached a process that still ran, and returns those that this user may not signal.
func signalEach(pids []int, s syscall.Signal) (reached bool, refused []int) {
	for _, pid := range pids {
		ran := !isZombie(pid)
		err := syscall.Kill(pid, s)
		reached = reached || ran && err == nil
		if ran && err == syscall.EPERM {
			refused = append(refused, pid)
		}
	}
	return reached, refused
}

// describeFirst names a process that still runs, or returns "".
func (d descendants) describeFirst() string {
	for _, pid := range d.all() {
		if !isZombie(pid) {
			return describe(pid)
		}
	}
	return ""
}

func cannotStop(pid int) string {
	return fmt.Sprintf("tenure: %s cannot be stopped, because it belongs to another user; stop it, or it can overlap with the next holder\n", describe(pid))
}

// descendantsOf returns the processes of the job that a supervisor has reported.
func (r report) descendantsOf(supervisor int) descendants {
	d := descendants{root: supervisor, spared: []int{r.Witness}}
	if r.Finished && !r.NoDaemons {
		return d.withoutDaemons(r.Group)
	}
	return d
}
