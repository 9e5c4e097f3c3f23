//go:build linux

package upgrade_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/upgrade/setting"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// longTTL outlasts a test, so only the end of the session can cause the takeover.
const longTTL = 90 * time.Second

// endSession kills a process, and ends its session with the current command.
func (d *deployment) endSession(p *process, tenure command, file string) (killed time.Time) {
	killed = time.Now()
	p.Kill()
	cmd := d.tenure(tenure.with("end-session", file))
	cmd.Stderr = nil
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "ended the session of") {
		d.Fatalf("end-session: %v: %s", err, out)
	}
	return killed
}

func withSessionFile(cmd *exec.Cmd, file string) *exec.Cmd {
	cmd.Env = append(os.Environ(), setting.SessionFileVariable+"="+file)
	return cmd
}

func TestReleasedProcessesTakeOverFromAnEndedSession(t *testing.T) {
	testutil.FullOnly(t)
	onBothBackends(t, func(t *testing.T, b backend) {
		t.Run("lock", func(t *testing.T) {
			t.Parallel()
			q := &lockQueue{deployment: &deployment{T: t}, backend: b, resource: uniqueName()}
			file := filepath.Join(t.TempDir(), "session")
			q.join(b.current.with("--ttl", longTTL.String()), "--session-file", file)
			q.join(b.released)
			var killed time.Time
			q.handOver(func(holder *locker) { killed = q.endSession(holder.process, b.current, file) })
			if took := time.Since(killed); took > longTTL/2 {
				t.Errorf("the takeover took %v", took)
			}
		})
		t.Run("shards", func(t *testing.T) {
			released, current := build(t, b.commit, "member")
			t.Parallel()
			s := shardSet{&deployment{T: t, name: uniqueName()}, b}
			file := filepath.Join(t.TempDir(), "session")
			s.awaitEvent(s.join(version{member: released}, "steady"), "working")
			crashing := s.follow(withSessionFile(s.program(current, b.kind, b.hosts, b.name, s.name, "crashing"), file))
			s.awaitMember("crashing", row{"shards": 2})
			s.endSession(crashing, b.current, file)
			s.awaitMember("steady", row{"shards": 4})
		})
	})
}

// The crashed Worker has an open transaction, and the released one must copy every record exactly once.
func TestReleasedWorkerTakesOverFromAnEndedSession(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	brokers := kafkaBrokers(t)
	tenure := buildCommands(t, child.PreviousRelease(t), "--kafka", strings.Join(brokers, ",")).current
	c := newCopiers(t, child.PreviousRelease(t), brokers)
	c.ttl = longTTL
	network := c.newNetwork()
	proxies, err := json.Marshal(network.Proxies())
	testutil.Must(t, err)
	file := filepath.Join(t.TempDir(), "session")
	victim := c.follow(withSessionFile(c.program(c.current, c.name, c.ttl.String(), string(proxies)), file))
	survivor := c.join(c.released, c.newNetwork())
	c.awaitCommits(victim, survivor)
	held := network.Add(lateEnd)
	testutil.Until(c, patience, "the victim has an open transaction", func() bool { return len(held.Firings()) > 0 })
	killed := c.endSession(victim, tenure, file)
	c.awaitCommits(survivor)
	if took := time.Since(killed); took > longTTL/2 {
		t.Errorf("the takeover took %v", took)
	}
	c.audit()
}
