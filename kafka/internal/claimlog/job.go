package claimlog

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
)

// The log also stores the records of scheduled jobs, which affect no token.
//
//	job/<revision>/<nonce>/<name>   the job's record, which has its own version
//
// With one key for each job, compaction would keep a late write. So the log emulates a compare-and-set:
//
//  1. Each write has a key of its own.
//  2. The first record of the highest revision counts.
//  3. A write removes the job's other records, but not the one that counts when it is sent.
const jobPrefix = "job/"

// jobState is what the log has of one job.
type jobState struct {
	entry    jobstore.Entry
	key      string          // Of entry.
	obsolete map[string]bool // The keys of the other records without a tombstone.
}

func parseJobKey(key string) (name string, revision int64, ok bool) {
	rest, isJob := strings.CutPrefix(key, jobPrefix)
	if !isJob {
		return "", 0, false
	}
	parts := strings.SplitN(rest, "/", 3)
	revision, err := strconv.ParseInt(parts[0], 10, 64)
	if err != nil || revision < 1 || len(parts) < 3 {
		return "", 0, false
	}
	return parts[2], revision, true
}

// applyJob applies a foreign record if it is a job's. The caller holds mu.
func (l *Log) applyJob(key string, value []byte) {
	name, revision, ok := parseJobKey(key)
	if !ok {
		return
	}
	job := l.jobs[name]
	switch {
	case job == nil && value == nil:
	case job == nil:
		l.jobs[name] = &jobState{entry: jobstore.Entry{Revision: revision, Value: string(value)}, key: key, obsolete: map[string]bool{}}
	case value == nil:
		delete(job.obsolete, key)
	case revision > job.entry.Revision:
		job.obsolete[job.key] = true
		job.entry = jobstore.Entry{Revision: revision, Value: string(value)}
		job.key = key
	case key != job.key:
		job.obsolete[key] = true
	}
}

// Job returns a job's entry, from the records read so far.
func (l *Log) Job(name string) (jobstore.Entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if job := l.jobs[name]; job != nil {
		return job.entry, l.err
	}
	return jobstore.Entry{}, l.err
}

// Jobs returns the entries by name, from the records read so far.
func (l *Log) Jobs() map[string]jobstore.Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries := map[string]jobstore.Entry{}
	for name, job := range l.jobs {
		entries[name] = job.entry
	}
	return entries
}

// SaveJob is as in [jobstore.Store].
func (l *Log) SaveJob(ctx context.Context, name string, next jobstore.Entry) (jobstore.Entry, error) {
	if stored, err := l.Job(name); err != nil || stored.Revision != next.Revision-1 { // A lower one means that the topic was replaced.
		return stored, err
	}
	record := &kgo.Record{Topic: l.topic, Key: fmt.Appendf(nil, "%s%d/%s/%s", jobPrefix, next.Revision, newNonce(), name), Value: []byte(next.Value)}
	// The tombstones come first, because a reader that cannot append needs a record at the end of the log; see Sync.
	if err := l.produce(ctx, append(l.obsoleteJobRecords(name), record)); err != nil {
		return jobstore.Entry{}, err
	}
	if err := l.readTo(ctx, record.Offset+1); err != nil {
		return jobstore.Entry{}, err
	}
	return l.Job(name)
}

// obsoleteJobRecords returns the tombstones of rule 3.
func (l *Log) obsoleteJobRecords(name string) (records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if job := l.jobs[name]; job != nil {
		for key := range job.obsolete {
			if len(records) < maxSwept {
				records = append(records, &kgo.Record{Topic: l.topic, Key: []byte(key)})
			}
		}
	}
	return records
}
