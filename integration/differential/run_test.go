package differential

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
)

// pair of servers: the real one, and a fake of its own for every worker, whose clock
// stands still while it carries a statement out.
type worker struct {
	real, fake *client
	clock      atomic.Int64 // of the fake, in nanoseconds
	cluster    *cqlfake.Cluster
	keyspace   string
	version    string        // of Cassandra
	tables     int           // how many it has made
	lastWrite  int64         // when it ended, in microseconds
	latency    time.Duration // of the real server, of late
	alter      func(*statement) *statement
	spare      map[string]string // tables that can be used again, by how they were made
}

func newWorker(address, keyspace, version string) (*worker, error) {
	w := &worker{keyspace: keyspace, version: version, spare: map[string]string{}}
	var err error
	if w.real, err = dial(address + ":9042"); err != nil {
		return nil, err
	}
	w.clock.Store(time.Now().UnixNano())
	w.cluster, err = cqlfake.New(cqlfake.Options{Version: version, Listen: "127.0.0.1:0", Now: func() time.Time { return time.Unix(0, w.clock.Load()) }})
	if err != nil {
		w.real.close()
		return nil, err
	}
	if w.fake, err = dial(w.cluster.Addresses()[0]); err != nil {
		w.close()
		return nil, err
	}
	if err := w.both("CREATE KEYSPACE " + keyspace + " WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *worker) close() {
	w.real.close()
	if w.fake != nil {
		w.fake.close()
	}
	w.cluster.Close()
}

// both sends a statement that must work to both.
func (w *worker) both(cql string) error {
	w.clock.Store(time.Now().UnixNano())
	for _, c := range []*client{w.fake, w.real} {
		a, err := c.do(request{text: cql, consistency: levelOne})
		if err == nil && a.kind == 0 {
			err = fmt.Errorf("%s: %s", cql, a.show())
			if a.failedToAnswer() {
				err = fmt.Errorf("%w: %w", errInconclusive, err)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errInconclusive: a run in which the clock or the load of the machine may have
// made the difference.
var errInconclusive = errors.New("inconclusive")

// errBroken: the server failed at a write, so nobody knows what there is now, and the
// script ends.
var errBroken = errors.New("the server failed")

// verdict is how a run of a script ended.
type verdict struct {
	at         int // of the statement where they differ; -1: nowhere
	what       string
	fake, real answer
}

func (v *verdict) differs() bool { return v.at >= 0 }

// play runs a script on new tables until its statements differ. tally, if not nil,
// counts.
func (w *worker) play(s *script, t *tally) (verdict, error) {
	timed := s.lifetimes()
	for try := 0; ; try++ {
		var counted tally
		v, err := w.playOnce(s, timed, &counted)
		if errors.Is(err, errInconclusive) && try < 20 {
			if t != nil {
				t.again.Add(1)
			}
			continue
		}
		if err == nil && t != nil {
			t.add(&counted)
		}
		return v, err
	}
}

func (w *worker) playOnce(s *script, timed bool, t *tally) (v verdict, err error) {
	v.at = -1
	began := time.Now().Add(-time.Millisecond).UnixMicro()
	names := map[string]string{}
	for _, x := range s.tables {
		if names[x.name], err = w.fresh(x, s.changesSchema()); err != nil {
			return v, err
		}
	}
	for i, st := range s.statements {
		if st.sleep {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 5*time.Millisecond)))
			continue
		}
		st := rename(st, w.keyspace, names)
		d, fake, real, err := w.statement(st, timed, began, t)
		if errors.Is(err, errBroken) {
			return v, nil
		}
		if err != nil {
			return v, err
		}
		if d != "" {
			return verdict{i, d, fake, real}, nil
		}
	}
	return v, nil
}

// fresh makes a table, or empties one like it: dropping tables takes the server longer
// than anything else, and so nobody does.
func (w *worker) fresh(x *table, altered bool) (name string, err error) {
	c := x.clone()
	c.keyspace, c.name = w.keyspace, x.name
	like := c.create()
	if name := w.spare[like]; name != "" {
		delete(w.spare, like)
		err := w.both("TRUNCATE " + w.keyspace + "." + name)
		if err == nil && !altered {
			w.spare[like] = name
		}
		return name, err
	}
	w.tables++
	c.name = fmt.Sprintf("t%d", w.tables)
	if err = w.both(c.create()); err == nil && !altered {
		w.spare[like] = c.name
	}
	return c.name, err
}

// changesSchema: what is left of the tables is not what they were.
func (s *script) changesSchema() bool {
	return slices.ContainsFunc(s.statements, func(s *statement) bool { return s.raw != "" })
}

// rename gives the statement the names of this run's tables.
func rename(s *statement, keyspace string, names map[string]string) *statement {
	c := s.clone()
	name := func(s *statement) {
		if s.table == nil || s.table.keyspace != "" && s.table.name != "nothere" && s.table.keyspace == "nothere" {
			return
		}
		t := &table{keyspace: keyspace, name: s.table.name}
		if n := names[s.table.name]; n != "" {
			t.name = n
		}
		s.table = t
	}
	name(c)
	for _, sub := range c.subs {
		name(sub)
	}
	return c
}

// statement carries one out on both, page by page.
func (w *worker) statement(st *statement, timed bool, began int64, t *tally) (string, answer, answer, error) {
	timed = timed && st.kind != "schema: changes" // which take long, and have nothing to do with lifetimes
	var fakeState, realState []byte
	reads := 0
	for page := 0; ; page++ {
		if timed { // not where the second ends
			need := min(max(40*time.Millisecond, 4*w.latency), 700*time.Millisecond)
			if rest := time.Until(time.Now().Truncate(time.Second).Add(time.Second)); rest < need {
				time.Sleep(rest + time.Millisecond)
			}
		}
		if !st.reads() {
			// The server chooses timestamps, and the places of new elements of a list, which
			// must be above those of writes before: some have milliseconds only.
			for time.Now().UnixMilli()*1000 <= w.lastWrite {
				time.Sleep(time.Until(time.UnixMicro(w.lastWrite).Add(time.Millisecond)))
			}
		}
		time.Sleep(*pauseFlag)
		now := time.Now()
		w.clock.Store(now.UnixNano())
		q := st.request(now.UnixMicro())
		q.state = fakeState
		altered := q
		if w.alter != nil {
			altered = w.alter(st).request(now.UnixMicro())
			altered.state = fakeState
		}
		fake, err := w.fake.do(altered)
		if err != nil {
			return "", fake, fake, fmt.Errorf("cqlfake: %w", err)
		}
		if fake.refused() {
			t.refuse(st, fake.message)
			return "", fake, fake, nil
		}
		q.state = realState
		real, err := w.real.do(q)
		if err != nil {
			return "", fake, real, fmt.Errorf("the real server: %w", err)
		}
		w.latency += (real.ended.Sub(now) - w.latency) / 8
		if !st.reads() {
			w.lastWrite = real.ended.UnixMicro()
		}
		switch {
		case real.broken() && st.reads():
			t.broken++
			return "", fake, real, nil
		case real.broken():
			t.broken++
			return "", fake, real, errBroken
		case st.reads() && reads < 20 && (real.failedToAnswer() || timed && now.Unix() != real.ended.Unix()):
			reads++ // once more, as it changes nothing
			page--
			continue
		case real.failedToAnswer():
			return "", fake, real, fmt.Errorf("%w: %s: %s", errInconclusive, st.script(), real.show())
		case timed && now.Unix() != real.ended.Unix():
			return "", fake, real, fmt.Errorf("%w: it took from %s to %s", errInconclusive, now.Format("05.000"), real.ended.Format("05.000"))
		}
		if page == 0 {
			t.count(st, &real)
		}
		if fake.kind == 0 && real.kind == 0 && fake.message != real.message {
			t.word(fake.code, fake.message, real.message)
		}
		if leftToChance(st, &fake, &real) || crashedOnInvalid(w.version, st, &fake, &real) {
			t.chance++
			return "", fake, real, nil
		}
		if d := difference(st, &fake, &real, window{began, real.ended.UnixMicro() + 1000}); d != "" {
			if page > 0 {
				d += fmt.Sprintf(", on page %d", page+1)
			}
			return d, fake, real, nil
		}
		if fakeState, realState = fake.state, real.state; fakeState == nil || page == 200 {
			return "", fake, real, nil
		}
	}
}
