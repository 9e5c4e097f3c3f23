package fetch

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// ErrRecordsLost is exported and documented by package kafka.
var ErrRecordsLost = errors.New("records were removed from the log")

// StreamConfig connects a Stream to its consumer. The Stream holds no lock while it calls the functions.
type StreamConfig struct {
	Partition txnclient.TopicPartition
	Name      string // Names the partition in errors.
	// Report receives the errors that no call returns.
	Report func(ownership.TroubleKind, error)
	// Starting is called before each start, and must call [Stream.Pin]. isLost means that a missing offset must be committed first.
	Starting func(Topic, Committed) (isLost bool)
	// StartDelayed receives the error of a start that keeps failing.
	StartDelayed func(err error, waited time.Duration)
	// Committing reports whether the consumer waits for a transaction, after which it takes more records.
	Committing func() bool
}

// Stream is the input of one partition under one tenure. It is safe for concurrent use.
type Stream struct {
	f      *Fetcher
	cfg    StreamConfig
	joined bool

	changed wake.Signal // wakes the consumer
	taken   wake.Signal // wakes a poll loop that waits for buffer space

	mu          sync.Mutex
	buffer      recordBuffer
	paused      bool
	fetchErr    error // why fetching has stopped
	topic       Topic // of the last start
	announced   int   // the partition count that the consumer last saw
	reportedGap int64 // the expected offset of the last reported gap
	watermark   watermark

	// For a Join, and also guarded by mu.
	knownEnd   int64       // the offset up to which the brokers have records to fetch
	endListed  time.Time   // knownEnd includes all records that were readable at this time
	emptyRange offsetRange // what Recheck has found to have no record
	firstStart bool        // see TakeFirstStart
}

// NewStream returns a Stream that fetches nothing until it is started.
func (f *Fetcher) NewStream(cfg StreamConfig) *Stream {
	return &Stream{f: f, cfg: cfg, changed: wake.NewSignal(), taken: wake.NewSignal(), reportedGap: -1}
}

// Batch has the fields of kafka.Batch, which documents them.
type Batch struct {
	Records    []*kgo.Record
	Next       int64
	Gap        bool
	Partitions int
	Epoch      int32
}

// State is a Stream at one moment.
type State struct {
	Cursor
	Records, Bytes int   // In the buffer.
	Empty          bool  // The buffer has no marker either.
	Err            error // Why fetching has stopped.
}

// State returns the current state.
func (s *Stream) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stateLocked()
}

func (s *Stream) stateLocked() State {
	return State{Cursor: s.buffer.Cursor, Records: s.buffer.records, Bytes: s.buffer.bytes, Empty: s.buffer.empty(), Err: s.fetchErr}
}

// Topic returns the topic of the last start. It is zero before the first.
func (s *Stream) Topic() Topic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.topic
}

// Pin makes the Stream refuse the records of any other topic with the same name. It reports whether the last start or the
// committed offset belongs to an earlier topic.
func (s *Stream) Pin(topic Topic, offset Committed) (recreated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	recreated = differentTopics(s.topic.ID, topic.ID) || topic.RecreatedSince(offset.Metadata)
	s.topic = topic
	s.announced = topic.Partitions
	s.emptyRange = offsetRange{}
	s.watermark = watermark{}
	s.firstStart = s.firstStart || offset.Offset < 0
	return recreated
}

// StartAt drops the buffered records and fetches from a position. The channel is closed when fetching has started.
func (s *Stream) StartAt(at kgo.EpochOffset) <-chan struct{} {
	seek := command{stream: s, op: fetchStart, at: at, done: make(chan struct{})}
	s.f.submit(seek)
	return seek.done
}

// Stop stops fetching and drops the buffered records. The channel is closed when that is done.
func (s *Stream) Stop() <-chan struct{} {
	s.f.ends.remove(s)
	s.f.watermarks.remove(s)
	stop := command{stream: s, op: fetchStop, done: make(chan struct{})}
	s.f.submit(stop)
	return stop.done
}

// Changed is notified when Take may have a result. The consumer may notify it for its own reasons too.
func (s *Stream) Changed() wake.Signal { return s.changed }

// Take removes the next batch from the buffer without waiting. Buffered records come before a fetch error. limit returns the
// most records that the batch may have, and must not call the Stream.
func (s *Stream) Take(limit func(State) int) (batch Batch, changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buffer.empty() && s.announced == s.topic.Partitions {
		s.buffer.releaseBatch()
		return Batch{}, false, s.fetchErr
	}
	batch = s.buffer.take(limit(s.stateLocked()), s.f.Share())
	batch.Partitions = s.topic.Partitions
	s.announced = s.topic.Partitions
	return batch, true, nil
}

// Extend adds up to limit records to the last batch, and returns them. The batch stays within its share of memory, and spans no gap.
func (s *Stream) Extend(limit int) []*kgo.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buffer.extend(limit, s.f.Share()).Records
}

// Release removes the records before an offset from the last batch.
func (s *Stream) Release(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffer.releaseBefore(offset)
}

// RequestMore tells the fetcher that the buffer may have room.
func (s *Stream) RequestMore() {
	s.mu.Lock()
	resume := s.paused && s.buffer.belowLowWater(s.limits())
	s.mu.Unlock()
	s.taken.Notify()
	if resume {
		s.f.submit(command{stream: s, op: fetchThrottle})
	}
}

// ReportGap reports each gap once, although Work that keeps failing meets it again.
func (s *Stream) ReportGap(expected, next int64) {
	s.mu.Lock()
	known := s.reportedGap == expected
	s.reportedGap = expected
	s.mu.Unlock()
	if !known {
		s.cfg.Report(ownership.TroubleDataLoss, fmt.Errorf("%w: expected offset %d of %s, continuing at %d; check the topic's retention and unclean leader elections",
			ErrRecordsLost, expected, s.cfg.Name, next))
	}
}

// The poll loop calls the remaining methods.

// seek empties the buffer for a fetch that starts at the given position.
func (s *Stream) seek(at kgo.EpochOffset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffer, s.paused, s.fetchErr = newRecordBuffer(at), false, nil
}

func (s *Stream) dropBuffered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffer.dropFrom(0)
}

// fail makes Take return err once the buffer is empty.
func (s *Stream) fail(err error) {
	s.mu.Lock()
	s.fetchErr = err
	s.mu.Unlock()
	s.changed.Notify()
}

func (s *Stream) setPartitionCount(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > s.topic.Partitions { // a lower count is stale metadata
		s.topic.Partitions = n
		s.changed.Notify()
	}
}

// put buffers a fetch that has records, and reports a gap before them. It returns the memory that they keep alive.
func (s *Stream) put(fetch kgo.FetchPartition) (memory int) {
	first := fetch.Records[0].Offset
	s.mu.Lock()
	expected := s.buffer.fetched
	afterSeek := !s.buffer.continues
	s.mu.Unlock()
	gap := isGap(expected, first, fetch.LogStartOffset)
	if gap {
		s.ReportGap(expected, first)
	}
	segments := s.f.isolate(newSegment(fetch.Records, gap, s.f.keepMarkers), afterSeek)
	end := fetch.LastStableOffset
	if s.f.isolation == 0 {
		end = fetch.HighWatermark
	}
	var arrived time.Time
	if s.joined {
		arrived = s.f.ends.noteFetch()
	}
	s.mu.Lock()
	s.knownEnd = max(s.knownEnd, end) // A slow fetch can be older than the listed end.
	for _, part := range segments {
		part.arrived = arrived
		s.buffer.put(part)
		memory += part.memory
	}
	s.mu.Unlock()
	s.changed.Notify()
	return memory
}

func (s *Stream) limits() (records, bytes int) {
	return s.f.maxBuffered, int(s.f.budget.highWater.Load())
}

func (s *Stream) needsPause() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.paused && s.buffer.aboveHighWater(s.limits())
}

// throttle decides whether fetching pauses or resumes.
func (s *Stream) throttle() (pause, resume bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pause = !s.paused && s.buffer.aboveHighWater(s.limits())
	resume = s.paused && s.buffer.belowLowWater(s.limits())
	if pause || resume {
		s.paused = pause
	}
	return pause, resume
}
