// Package scheduling groups the parts of scheduled jobs that package schedule shares with the command and the adapters.
//
//   - jobs decides which tick of a job runs, and records its runs.
//   - jobstore is the contract with the adapters, which store that record.
package scheduling
