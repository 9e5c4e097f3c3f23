//go:build linux || darwin || freebsd

package supervisor

import (
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// The command leads its process group, so that `kill -- -$$` works. A leader cannot start a session, so setsid(1) forks and exits at once
// where it would otherwise execute its program. The supervisor then treats the child as the command.
const setsidName = "setsid"

var forkOrWait = regexp.MustCompile(`^\s+(-c?[fw]|--fork|--wait)`)

// setsidHasOwnChild reports whether the last setsid in a command line is told to start a daemon, or to wait for its child. The arguments
// of a process that has exited cannot be read.
func setsidHasOwnChild(command []string) bool {
	parts := strings.Split(strings.Join(command, " "), setsidName)
	return len(parts) > 1 && forkOrWait.MatchString(parts[len(parts)-1])
}

// followSetsid makes the child of an exited setsid the command. It returns false while that child has no session yet. No process may
// be collected until then, because the child's status would be lost.
func (g *processGroup) followSetsid() bool {
	if !g.followsSetsid || g.Exited || g.killAt != 0 || !isZombie(g.Group) || nameOf(g.Group) != setsidName {
		return true
	}
	children := g.descendants().children()
	if slices.ContainsFunc(children, g.startsSession) {
		return false
	}
	leaders := slices.DeleteFunc(children, func(pid int) bool { return pid == g.Group || !leadsSession(pid) })
	if len(leaders) == 0 {
		return true
	}
	_, _ = syscall.Wait4(g.Group, nil, syscall.WNOHANG, nil)
	g.Group = leaders[len(leaders)-1] // The kernel lists the latest child last.
	g.NoDaemons = g.NoDaemons || len(leaders) > 1
	return g.followSetsid()
}

func (g *processGroup) startsSession(pid int) bool {
	return g.inGroup(pid) && nameOf(pid) == setsidName && !isZombie(pid)
}

func leadsSession(pid int) bool {
	session, _ := unix.Getsid(pid)
	return session == pid
}
