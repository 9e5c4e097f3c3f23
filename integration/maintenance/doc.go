// Package maintenance tests that owners keep working while operators maintain the servers, and after an outage of a proxy.
//
// Every process runs a leader with fenced writes, a contended lock and a member of a shard set, with the default timing and
// the drivers' default settings. The processes are clients in the test's own process, so that one clock judges their tenures.
//
// The tests always start their own servers. Their flag -artifacts keeps the log of the processes.
package maintenance
