package cassandra

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/ownership"
)

// An owner that crashes leaves its entry pending, and the name may never be taken over again. So processes scan tenure_journal for
// such entries, and finish them as journal_orphan.go describes.
//
// All journals of a client or a sink share one scanner. It first wakes after minScanPause, so a short-lived process sends nothing.
// Replicas share their scans through a record with a TTL, which says that a process with the same tables has left nothing to do.
// The record is a hint: without it there is only a further scan. It is stored in the table's first partition, because a partition
// of its own would be listed as a journal.
//
// An entry thus waits for at most minOrphanAge + scanValidity + maxScanPause, and the duration of a scan.
const (
	minScanPause = 10 * time.Minute
	maxScanPause = 15 * time.Minute
	scanValidity = 40 * time.Minute
	// minOrphanAge leaves a recent entry to its owner, with whose commits a serial read would contend.
	minOrphanAge = time.Minute
	// scanPageSize is small because the replicas read the entries too, although they return only the ids.
	scanPageSize = 500
)

// scanScope is what the journals of one scanner have in common.
type scanScope struct {
	session  *gocql.Session
	keyspace string
	serial   gocql.SerialConsistency
}

type scanner struct {
	session *gocql.Session
	outage  hookutil.Retries
	nextAt  time.Time // It keeps a process from scanning more often if it cannot store the record, or has left an entry.

	mu       sync.Mutex
	journals map[string]*Journal // one for each list of tables
}

// joinScans makes j take part in the scans of a group, or in those of its session if that is nil.
func (j *Journal) joinScans(session *gocql.Session, group *background.Group) {
	if group == nil {
		group = &j.log.policy.Background
	}
	var names []string
	for _, t := range j.tables {
		names = append(names, t.String())
	}
	slices.Sort(names)
	scope := scanScope{session, j.cfg.Keyspace, j.log.cfg.Serial}
	s, isFirst := background.Shared(group, scope, &scanner{session: session, journals: map[string]*Journal{}})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.journals[strings.Join(names, ",")] = j
	if isFirst {
		group.Repeat(scanPause, s.wake)
	}
}

// scanPause is random, so that replicas that have started together do not all scan.
func scanPause() time.Duration { return minScanPause + rand.N(maxScanPause-minScanPause) }

// members returns the journals, and the item of the record that stands for their tables.
func (s *scanner) members() (journals []*Journal, record string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lists := slices.Sorted(maps.Keys(s.journals))
	for _, tables := range lists {
		journals = append(journals, s.journals[tables])
	}
	return journals, fmt.Sprintf("scan/1/%.16x", sha256.Sum256([]byte(strings.Join(lists, ";"))))
}

func (s *scanner) wake(ctx context.Context) (again bool) {
	if s.session.Closed() {
		return false
	}
	journals, record := s.members()
	j := journals[0]
	if j.log.clock.Now().Before(s.nextAt) {
		return true
	}
	switch err := s.scanIfDue(ctx, journals, record); {
	case ctx.Err() != nil || errors.Is(err, gocql.ErrSessionClosed):
		return false
	case err != nil:
		err = fmt.Errorf("scanning %s for unfinished writes: %w", j.log.name(), cqlclient.Explain(err))
		s.outage.Failed(j.cfg.Hooks, ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: j.log.name(), Attempt: 1, Err: err})
	default:
		s.outage.Succeeded(j.cfg.Hooks)
	}
	return true
}

func (s *scanner) scanIfDue(ctx context.Context, journals []*Journal, record string) error {
	j := journals[0]
	first, err := j.readRows(ctx, cqlclient.Route{}, j.texts.readFirstName)
	if err != nil || len(first) == 0 {
		return err
	}
	partition := first[0].name
	if recent, err := j.readRows(ctx, j.route(partition), j.texts.readScan, partition, record); err != nil || len(recent) > 0 {
		return err
	}
	validUntil := j.log.clock.Now().Add(scanValidity)
	done, err := scanForOrphans(ctx, journals)
	if err != nil {
		return err
	}
	s.nextAt = validUntil
	if ttl := int(j.log.clock.Until(validUntil) / time.Second); done && ttl > 0 {
		_ = j.send(ctx, j.route(partition), cqlclient.Statement{CQL: j.texts.setScan, Args: []any{partition, record, ttl}})
	}
	return nil
}

func (j *Journal) readRows(ctx context.Context, route cqlclient.Route, cql string, args ...any) ([]journalRow, error) {
	read := cqlclient.Statement{CQL: cql, Args: args}
	res, err := sysschema.Read(ctx, j.log.admin().Reader, route, j.log.client.Quorum, (*journalRow).destinations, read)
	return res.Rows, err
}

// scanForOrphans reads the mark and the entry's id of every journal. It reports whether it has finished all entries on its tables.
func scanForOrphans(ctx context.Context, journals []*Journal) (done bool, _ error) {
	j := journals[0]
	read := cqlclient.Statement{CQL: j.texts.readHeads, PageSize: scanPageSize}
	done = true
	var mark journalRow // It precedes the entry of its journal.
	for row, err := range cqlclient.Scan(ctx, j.log.client, j.log.cfg.RequestTimeout, (*journalRow).destinations, read) {
		if err != nil {
			return false, err
		}
		if row.item == "applied" {
			mark = row
		}
		isApplied := row.id == 0 || mark.name == row.name && mark.id >= row.id
		isRecent := time.Since(time.UnixMicro(row.id)).Abs() < minOrphanAge
		if row.item == "entry" && !isApplied && !isRecent && !finishOrphan(ctx, journals, row.name) {
			done = false
		}
	}
	return done, nil
}
