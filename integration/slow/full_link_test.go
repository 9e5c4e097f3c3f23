package slow

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const (
	linkRate      = 1_000_000 // bytes a second
	documentBytes = 250_000
	largeShards   = 32
)

func TestShardsWithLargeEntriesAreTakenOverOnAThinLink(t *testing.T) {
	set := newSetWithLargeEntries(t)
	p, journal := openOnThinLink(t)

	atStart := p.path.link.Received()
	allRun := joinAndObserve(p, journal, set)
	received := p.path.link.Received() - atStart
	c := p.events.counts()
	testutil.Figure(t, "takeover at 1 MB/s: %d of %d shards run, all after %s; %.1f MB received; %s",
		set.runningShards(), largeShards, allRun, float64(received)/1e6, c)
	if !allRun.happened || c.lost > 0 {
		t.Errorf("want all shards to run, and no lost tenure; the last trouble was: %s", p.events.lastTrouble())
	}
}

func TestApplicationsWritesDoNotStarveRenewals(t *testing.T) {
	set := newSetWithLargeEntries(t)
	p, journal := openOnThinLink(t)
	_, err := p.db.Acquire(p.ctx, uniqueName("lock")) // The client's own session is renewed too, beside the member's.
	testutil.Must(t, err)
	began := time.Now()
	fillLink(p)

	allRun := joinAndObserve(p, journal, set)
	c := p.events.counts()
	usage := float64(p.path.link.Sent()) / time.Since(began).Seconds() / linkRate
	testutil.Figure(t, "the application uses %.0f%% of 1 MB/s: %d of %d shards run, all after %s; %s",
		100*usage, set.runningShards(), largeShards, allRun, c)
	if usage < 0.8 {
		t.Error("the application has not filled the link")
	}
	if !allRun.happened || c.lost > 0 || c.renewals == 0 || c.failedRenewals > 0 {
		t.Errorf("want all shards to run, and every renewal to succeed; the last trouble was: %s", p.events.lastTrouble())
	}
}

func newDocument() []byte {
	content := make([]byte, documentBytes)
	rand.Read(content)
	return content
}

// newSetWithLargeEntries returns a set without members, in which the last journal write of each shard was a document.
func newSetWithLargeEntries(t *testing.T) *shardSet {
	f := newFixture(t, 0)
	defer f.stop()
	p := f.openProcess()
	journal, err := p.openJournal(f.ctx)
	testutil.Must(t, err)
	set := newShardSet(largeShards)
	member, err := set.join(p, func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, t.Resource())
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, cassandra.CQL("UPDATE document SET content = ? WHERE name = ?", newDocument(), t.Resource()))
		return err
	})
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "a document in every shard", set.allRun)
	testutil.Must(t, member.Close(f.ctx))
	return set
}

// openOnThinLink limits the link after the start, so that the tests measure only the takeover.
func openOnThinLink(t *testing.T) (*process, *cassandra.Journal) {
	f := newFixture(t, 0)
	p := f.newProcess()
	p.path.link = f.newLink(slowlink.Config{})
	testutil.Must(t, p.open(f.ctx))
	journal, err := p.openJournal(f.ctx)
	testutil.Must(t, err)
	p.path.link.SetRate(linkRate)
	return p, journal
}

// fillLink writes documents on the client's session until the fixture stops. It keeps four seconds of data on its way, which
// exceeds Tenure's RequestTimeout but not gocql's Timeout.
func fillLink(p *process) {
	for range 4 * linkRate / documentBytes {
		name := uniqueName("document")
		content := newDocument()
		p.background(func(ctx context.Context) error {
			for ctx.Err() == nil {
				query := p.db.Session().Query("UPDATE "+p.keyspace+".plain_document SET content = ? WHERE name = ?", content, name)
				if query.WithContext(ctx).Exec() != nil {
					_ = retry.Sleep(ctx, 100*time.Millisecond) // The loop notices the end of ctx.
				}
			}
			return nil
		})
	}
}

// joinAndObserve returns the time until p has run all shards. It returns only when a tenure without renewals would be lost.
func joinAndObserve(p *process, journal *cassandra.Journal, set *shardSet) wait {
	began := time.Now()
	p.background(func(context.Context) error {
		_, err := set.join(p, takeOver(journal))
		return err
	})
	allRun := waitFor(began, time.Minute, set.allRun)
	time.Sleep(2*ttl + 5*time.Second - time.Since(began))
	return allRun
}
