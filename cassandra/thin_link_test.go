package cassandra

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

const (
	megabytePerSecond = 1_000_000
	largeWrite        = 250_000
)

func TestTakeoverReadsNoAppliedEntry(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(t, err)
		testutil.Must(t, writeBlob(p.Context(), w, "k", largeWrite))
		before := p.link.Received()
		_, err = p.takeOver(p.Context(), "shard", 2)
		testutil.Must(p, err)
		if received := p.link.Received() - before; received > largeWrite/10 {
			p.Errorf("the takeover has received %d bytes", received)
		}
	})
}

// The entries need 16 s to arrive, which is longer than the driver's Timeout, and as long to be written again.
func TestReplaysShareAThinLink(t *testing.T) {
	testutil.SkipIfShort(t)
	const shards = 64
	onSlowPath(t, func(p *slowPath) {
		p.fake.Inject(cqlfake.Fault{Times: -1, Err: &cqlfake.Error{Code: 0x2100, Message: "denied"}, If: func(r cqlfake.Request) bool {
			return len(r.Statements) == 1 && r.Statements[0].Table == "blobs"
		}})
		p.forEachShard(shards, func(name string) error {
			w, err := p.takeOver(p.Context(), name, 1)
			if err == nil && writeBlob(p.within(time.Second), w, name, largeWrite) == nil {
				p.Errorf("the entry of %s was applied", name)
			}
			return err
		})
		time.Sleep(time.Minute) // The former writers give up.
		p.fake.Heal()
		p.link.SetRate(megabytePerSecond)
		sent, received := p.link.Sent(), p.link.Received()
		p.forEachShard(shards, func(name string) error {
			_, err := p.takeOver(p.within(time.Minute), name, 2)
			return err
		})
		wantAboutOnce(p, p.link.Sent()-sent, shards*largeWrite)
		wantAboutOnce(p, p.link.Received()-received, shards*largeWrite)
	})
}

// wantAboutOnce fails unless the link has carried the needed bytes, and at most a quarter more.
func wantAboutOnce(p *slowPath, carried, needed int64) {
	p.Helper()
	if carried < needed || carried > needed*5/4 {
		p.Errorf("the link has carried %d bytes, and the work needs %d", carried, needed)
	}
}

// A journal sends a write three times: as a dry run, as its entry, and to the table.
func TestLargeWritesShareAThinLink(t *testing.T) {
	testutil.SkipIfShort(t)
	const shards = 64
	onSlowPath(t, func(p *slowPath) {
		p.link.SetRate(megabytePerSecond)
		sent := p.link.Sent()
		p.forEachShard(shards, func(name string) error {
			ctx := p.within(90 * time.Second)
			w, err := p.takeOver(ctx, name, 1)
			if err != nil {
				return err
			}
			return writeBlob(ctx, w, name, largeWrite)
		})
		wantAboutOnce(p, p.link.Sent()-sent, 3*shards*largeWrite)
	})
}

// Each request of these writes needs ten times RequestTimeout. The plain driver completes them with this Timeout too.
func TestWritesThatOutlastRequestTimeoutAreSentOnce(t *testing.T) {
	raiseTimeout := func(cluster *gocql.ClusterConfig) { cluster.Timeout = time.Minute }
	onSlowPathWith(t, raiseTimeout, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(p, err)
		p.link.SetRate(largeWrite / 20)
		for range 2 {
			sent := p.link.Sent()
			testutil.Must(p, writeBlob(p.within(90*time.Second), w, "k", largeWrite))
			wantAboutOnce(p, p.link.Sent()-sent, 3*largeWrite)
			time.Sleep(2 * time.Minute)
		}
		if warnings := p.slowNodeWarnings(); warnings != "" {
			p.Errorf("a node was blamed for this process's own upload: %s", warnings)
		}
	})
}

func TestLargeWriteCompletesAfterTheLinkHasBecomeThin(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(p, err)
		testutil.Must(p, writeBlob(p.Context(), w, "k", largeWrite))
		p.link.SetRate(largeWrite / 5)
		sent := p.link.Sent()
		testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", largeWrite))
		wantAboutOnce(p, p.link.Sent()-sent, 4*largeWrite) // The first request times out.
	})
}

// The read of the schema is sent beside the dry run, so it can wait behind that on one connection until it times out.
func TestUnansweredSchemaReadDoesNotRepeatTheDryRun(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(p, err)
		testutil.Must(p, writeBlob(p.Context(), w, "k", largeWrite))
		p.fake.Inject(cqlfake.Fault{Statement: versionReads, Answer: cqlfake.NoAnswer})
		sent := p.link.Sent()
		testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", largeWrite))
		wantAboutOnce(p, p.link.Sent()-sent, 3*largeWrite)
	})
}

// A request on the application's session waits about 4 s behind its writes. A takeover does not wait there, but a write does.
func TestTakeoverCompletesBehindTheApplicationsWrites(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		p.link.SetRate(megabytePerSecond)
		ctx, cancel := context.WithCancel(p.Context())
		var load sync.WaitGroup
		defer load.Wait()
		defer cancel()
		for range 16 {
			load.Go(func() {
				for ctx.Err() == nil {
					_ = p.db.Session().Query(putBlob, make([]byte, largeWrite), "own").WithContext(ctx).Exec()
				}
			})
		}
		time.Sleep(5 * time.Second)
		p.forEachShard(8, func(name string) error {
			w, err := p.takeOver(p.within(5*time.Second), name, 1)
			if err != nil {
				return err
			}
			return writeBlob(p.within(3*time.Minute), w, name, 10)
		})
	})
}

// A slow server answers after 3 s. The journal waits for it, as the plain driver does.
func TestJournalWritesThroughSlowServers(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(p, err)
		p.fake.Inject(cqlfake.Fault{Delay: 3 * time.Second, Times: -1})
		testutil.Must(p, writeBlob(p.within(time.Minute), w, "k", 10))
		if warnings := p.slowNodeWarnings(); warnings != "" {
			p.Errorf("all nodes are equally slow, but one was blamed: %s", warnings)
		}
	})
}

func TestLostResponseDoesNotRaiseLaterTimeouts(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		_, w := p.lead()
		for range 5 {
			p.fake.Inject(cqlfake.Fault{Table: cqlname.JournalTable, Answer: cqlfake.NoAnswer, If: cqlfake.Request.Conditional})
			testutil.Must(p, writeBlob(p.within(2500*time.Millisecond), w, "k", 10))
		}
	})
}

func TestJournalOpensOnSlowServers(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		p.fake.Inject(cqlfake.Fault{Delay: 3 * time.Second, Times: -1})
		_, err := p.db.Journal(p.within(2*time.Minute), "blobs")
		testutil.Must(p, err)
	})
}

func TestEntryThatOutlastsTheApplyWindowIsApplied(t *testing.T) {
	onSlowPath(t, func(p *slowPath) {
		w, err := p.takeOver(p.Context(), "shard", 1)
		testutil.Must(p, err)
		var stmts []Statement
		for i := range 8 * maxJournalRequests {
			stmts = append(stmts, CQL(putBlob, []byte{1}, fmt.Sprint(i)))
		}
		isApply := func(r cqlfake.Request) bool { return len(r.Statements) < len(stmts) }
		p.fake.Inject(cqlfake.Fault{Table: "blobs", If: isApply, Delay: 10 * time.Second, Times: -1})
		began := time.Now()
		_, err = w.Write(p.within(10*time.Minute), stmts...)
		if took := time.Since(began); err != nil || took < applyWindow {
			p.Errorf("the write returned %v after %v; want nil after more than %v", err, took, applyWindow)
		}
	})
}
