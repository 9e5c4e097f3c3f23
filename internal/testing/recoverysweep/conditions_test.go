package recoverysweep

import (
	"slices"
	"time"
)

// measurements are what a case notes while it runs.
type measurements struct {
	usualFrom     time.Time
	restored      time.Time
	observedUntil time.Time
	// These are the requests a second of the members that ran before the delay and kept running.
	usualRequests, slowRequests float64
}

// check applies the four conditions. Each failure starts with the name of its condition.
func (w *world) check(m measurements) {
	w.checkData()
	lost := w.checkTenures()
	recovery := w.checkRecovery(m, lost)
	load := w.checkLoad(m)
	w.t.Logf("recovery %.1f s, load %.2f of %.1f requests a second, lost tenures %d", recovery.Seconds(), load, m.usualRequests, lost)
}

// checkData requires that every input took effect exactly once.
func (w *world) checkData() {
	db := w.servers.plainSession()
	for account := range w.service.accounts {
		if err := verifyAccount(db, account, w.input.total()); err != nil {
			w.t.Errorf("data: account %d: %v", account, err)
		}
	}
}

// checkTenures requires that a member loses no tenure while a server could answer its renewals in time.
func (w *world) checkTenures() (lost int) {
	for i, m := range w.members() {
		causes := m.lostTenures()
		lost += len(causes)
		if len(causes) > 0 && w.couldRenew(i) {
			w.t.Errorf("kept: %s has lost %d tenures, the first because %v", m.name, len(causes), causes[0])
		}
	}
	return lost
}

func (w *world) couldRenew(member int) bool {
	hasQuickPath := w.affected == oneServer || w.affected == oneLink && member > 0
	return w.service.leasesOnKafka || hasQuickPath || w.delay <= bearableDelay
}

// kafkaHeartbeat is the pause of a partition that moves in a consumer group, whose receiver learns of the move at its next heartbeat.
// The group moves a sink's partitions away from a member whose link is slow. A later rebalance moves them back, and causes this pause
// although the service has already recovered.
const kafkaHeartbeat = 3 * time.Second

// checkRecovery requires that every account has its former rate within one TTL after the delay, or two if tenures were lost.
func (w *world) checkRecovery(m measurements, lost int) (slowest time.Duration) {
	lag := interval
	if w.service.leasesOnKafka && w.affected == oneLink {
		lag += kafkaHeartbeat
	}
	for account := range w.service.accounts {
		outputs := lastOfEach(w.service.batch, w.ledger.outputTimes(account))
		if wait := timeToFullRate(outputs, m.usualFrom, m.usualFrom.Add(usualFor), interval); wait > interval {
			w.t.Errorf("usual: account %d lacked its full rate for %v before the delay", account, wait)
		}
		slowest = max(slowest, timeToFullRate(outputs, m.restored, m.observedUntil, lag))
	}
	limit := ttl
	if lost > 0 {
		limit = 2 * ttl
	}
	if slowest > limit {
		w.t.Errorf("recovery: the former rate returned %v after the delay, want at most %v", slowest, limit)
	}
	return slowest
}

// lastOfEach returns the times at which the batches were complete.
func lastOfEach(batch int, outputs []time.Time) (complete []time.Time) {
	for i := batch - 1; i < len(outputs); i += batch {
		complete = append(complete, outputs[i])
	}
	return complete
}

// timeToFullRate returns the time between from and the first output after which an account keeps the rate of its input up to until.
// If there is no such output, it returns the whole period.
func timeToFullRate(outputs []time.Time, from, until time.Time, lag time.Duration) time.Duration {
	first, _ := slices.BinarySearchFunc(outputs, from, time.Time.Compare)
	for i := first; i < len(outputs) && outputs[i].Before(until); i++ {
		if keepsRate(outputs[i:], until, lag) {
			return outputs[i].Sub(from)
		}
	}
	return until.Sub(from)
}

// keepsRate reports whether the outputs never fall more than lag behind the rate of the input, counted from the first.
func keepsRate(outputs []time.Time, until time.Time, lag time.Duration) bool {
	for i := 1; ; i++ {
		due := outputs[0].Add(time.Duration(i)*interval + lag)
		if due.After(until) {
			return true
		}
		if i == len(outputs) || outputs[i].After(due) {
			return false
		}
	}
}

// checkLoad requires that the running members send at most twice their usual requests during the delay.
func (w *world) checkLoad(m measurements) (ratio float64) {
	ratio = m.slowRequests / m.usualRequests
	if ratio > 2 {
		w.t.Errorf("load: the members sent %.1f requests a second during the delay, and %.1f before it", m.slowRequests, m.usualRequests)
	}
	return ratio
}
