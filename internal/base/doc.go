// Package base groups the helpers that lie below package ownership. They import no public package of Tenure.
//
//   - clock measures leases, and retry has the backoff of every retry loop.
//   - wake has the signals between goroutines, and background the work that outlasts its call and that Close waits for.
//   - usercode calls the user's functions so that a panic becomes an error.
//   - logkey has the keys of log attributes, and loglimit limits repeated log lines.
//   - access is the only way to another package's internals.
//   - lockcall connects a call of WithLock to its adapter and to the metrics.
//   - storewatch tells a shard's supervisor, a leader or a job whether the storage of its fences responds.
package base
