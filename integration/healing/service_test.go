//go:build linux

package healing

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	partitions = 12
	// Each partition gets a record at this interval. A pod handles one record at a time, so three pods have a load of 40 %.
	recordInterval = 250 * time.Millisecond
	recordTime     = 25 * time.Millisecond
	// callTimeout is that of a pod's calls.
	callTimeout = 10 * time.Second
	// lateAfter is the age at which a record counts as backlog.
	lateAfter = 2 * time.Second
)

// response is what the service does with a pod's calls.
type response uint8

const (
	succeeds response = iota
	fails
	hangs
)

// service is what all pods of a fleet call for each record. Record n of each partition is due n intervals after start.
type service struct {
	*httptest.Server

	mu        sync.Mutex
	start     time.Time
	responses map[string]response // By pod. "" applies to all.
	next      [partitions]int     // The first record that has not succeeded.
	successes []success
	owners    [partitions]string // The last callers.
	moves     int
	joins     int
}

type success struct {
	at        time.Time
	partition int
	late      bool
}

func newService(t *testing.T) *service {
	s := &service{responses: map[string]response{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/call/{pod}/{partition}/{record}", s.call)
	mux.HandleFunc("/next/{partition}", func(w http.ResponseWriter, r *http.Request) {
		partition, _ := strconv.Atoi(r.PathValue("partition"))
		s.locked(func() {
			if record := s.next[partition]; !s.start.IsZero() && time.Now().After(s.dueAt(record)) {
				fmt.Fprint(w, record)
			}
		})
	})
	mux.HandleFunc("/join", func(http.ResponseWriter, *http.Request) { s.locked(func() { s.joins++ }) })
	s.Server = httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s
}

func (s *service) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *service) dueAt(record int) time.Time {
	return s.start.Add(time.Duration(record) * recordInterval)
}

func (s *service) call(w http.ResponseWriter, r *http.Request) {
	pod := r.PathValue("pod")
	partition, _ := strconv.Atoi(r.PathValue("partition"))
	record, _ := strconv.Atoi(r.PathValue("record"))
	switch s.note(pod, partition, record) {
	case fails:
		w.WriteHeader(http.StatusServiceUnavailable)
	case hangs:
		<-r.Context().Done()
	}
}

func (s *service) note(pod string, partition, record int) response {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.owners[partition] != pod {
		s.owners[partition] = pod
		s.moves++
	}
	response := max(s.responses[""], s.responses[pod])
	if response == succeeds {
		s.next[partition] = max(s.next[partition], record+1)
		s.successes = append(s.successes, success{time.Now(), partition, time.Since(s.dueAt(record)) > lateAfter})
	}
	return response
}

func (s *service) set(pod string, r response) { s.locked(func() { s.responses[pod] = r }) }

// shares returns the sorted numbers of partitions for which each pod has made the last call.
func (s *service) shares() (shares []int) {
	byPod := map[string]int{}
	s.locked(func() {
		for _, pod := range s.owners {
			byPod[pod]++
		}
	})
	for _, n := range byPod {
		shares = append(shares, n)
	}
	slices.Sort(shares)
	return shares
}

// counts returns the changes of a partition's owner, and the JoinGroup requests.
func (s *service) counts() (moves, joins int) {
	s.locked(func() { moves, joins = s.moves, s.joins })
	return moves, joins
}

// resumed returns how long after a time the first and the last partition had a success. done is false while some has had none.
func (s *service) resumed(after time.Time) (first, last time.Duration, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := map[int]bool{}
	for _, success := range s.successes {
		if success.at.Before(after) || seen[success.partition] {
			continue
		}
		last = success.at.Sub(after)
		if len(seen) == 0 {
			first = last
		}
		seen[success.partition] = true
	}
	return first, last, len(seen) == partitions
}

// caughtUp returns when the last late record succeeded. done is false until no record has been late for some time.
func (s *service) caughtUp() (at time.Time, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, success := range s.successes {
		if success.late {
			at = success.at
		}
	}
	oldest := slices.Min(s.next[:])
	return at, time.Since(s.dueAt(oldest)) < lateAfter && time.Since(at) > 2*lateAfter
}
