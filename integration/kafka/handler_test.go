//go:build linux

package kafka_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestHandleThroughKillsFreezesAndRebalances(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testutil.Seed(t, 1), 0))
	f := newHandlerFleet(t, short)
	members := []*child.Process{f.start("0"), f.start("1"), f.start("2")}
	f.awaitMembers(len(members))
	faults := testutil.Sized(3, 30)
	for fault := range faults {
		f.sendFor(3 * time.Second)
		f.send(2000) // The fault then hits a batch.
		time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond)
		switch i := random.IntN(len(members)); fault % 3 {
		case 0:
			members[i].Freeze()
			f.sendFor(2 * short.TTL)
			members[i].Thaw()
		case 1:
			members[i].Leave()
			members[i] = f.start(fmt.Sprint(i))
		case 2:
			members[i].Kill()
			members[i] = f.start(fmt.Sprint(i))
			f.sendFor(short.TTL)
		}
	}
	f.wantEachOnce()
	testutil.Figure(t, "%d faults and %d inputs, of which %d are dead letters", faults, f.sent, f.sent/97)
}

func TestPartitionsLeaveASickMember(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	f := newHandlerFleet(t, ownership.Timing{})
	f.start("healthy")
	f.spec.Sick = true
	f.start("sick")
	f.awaitMembers(2)
	began := time.Now()
	f.send(500)
	f.awaitCommitted(handlerPartitions)
	took := time.Since(began)
	testutil.Figure(t, "all partitions have run after %.1f s", took.Seconds())
	if took > 30*time.Second {
		t.Error("want at most 30 s")
	}
	f.wantEachOnce()
}

func TestFatalRecordIsQuarantined(t *testing.T) {
	cluster.FullOnly(t)
	if !testutil.Full() {
		t.Parallel()
	}
	f := newHandlerFleet(t, ownership.Timing{})
	f.spec.Fatal = 2500
	for _, owner := range []string{"a", "b", "c"} {
		f.start(owner)
	}
	f.awaitMembers(3)
	time.Sleep(40 * time.Second) // The first crash then leaves no evidence.
	began := time.Now()
	fatal := f.send(3000)[f.spec.Fatal-1]
	// Only a full run has the machine to itself. Overloaded brokers delay a crash, which can cost further trials.
	limit := time.After(testutil.Sized(8*time.Minute, 3*time.Minute))
	crashes := 0
	for report := ""; report == ""; {
		select {
		case <-limit:
			t.Fatalf("no quarantine after %d crashes", crashes)
		case line := <-f.lines:
			if line.text != "crash" {
				report = line.text
				wantSuffix(t, report, fmt.Sprint(f.slot(int(fatal.Partition)), " ", fatal.Offset))
				continue
			}
			crashes++
			t.Logf("%s crashes after %.0f s", line.owner, time.Since(began).Seconds())
			time.Sleep(time.Second)
			f.start(line.owner)
		}
	}
	f.send(500)
	f.awaitCommitted(handlerPartitions - 1)
	testutil.Figure(t, "the other partitions run after %.0f s and %d crashes", time.Since(began).Seconds(), crashes)
}

func wantSuffix(t *testing.T, text, suffix string) {
	t.Helper()
	if !strings.HasSuffix(text, suffix) {
		t.Errorf("%q must end with %q", text, suffix)
	}
}
