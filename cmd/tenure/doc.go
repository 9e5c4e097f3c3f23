// Command tenure inspects and operates Tenure's locks, shard sets, sinks and journals on Cassandra or Kafka, and runs
// other programs under a lock. See "tenure help" and docs/reference/cli.md. This comment has the rare cases.
//
// # Input and output
//
// Variables must be UTF-8. An empty variable counts as unset. White space around a variable's value is ignored, but a
// password loses only its final line endings. The flags of a single command, such as --session-file, have no variables.
//
// The table of "holder" has the first 20 waiters. Its JSON has all of them in "waiters", or sets "waiters_unknown". While a revoked
// owner may still run, "held" stays true. On Kafka, every revocation also sets "revoked". On Cassandra, only "revoke --force"
// does, and it adds "revoked_until".
//
// If a plain resource named SET/NUMBER is held, "holder" and "revoke" refer to it and not to the shard.
//
// In a sink's keyed layout, some keys can be one batch beyond the offset. A forward seek keeps those records, and a backward seek
// repeats them.
//
// # Cron expressions
//
// The fields of --once-per follow Debian's cron:
//
//   - 0 and 7 are Sunday, also in a range with a step.
//   - "0 3 13 * 5" means the 13th and every Friday. If either day field starts with an asterisk, a date must match both.
//   - A range that ends before its start, such as 22-2, is empty. Write 22-23,0-2.
//   - Characters after a complete item are ignored with a warning, so 1#2 means 1. A character that is not ASCII is refused.
//
// Avoid the forms in which the two differ. Here fri-sun means 5-7, but Debian's cron reads it as empty. Here ? means * and the minute
// 5/15 means 5-59/15, but Debian's cron refuses both.
//
// The zone data is built in. TZ can be the name of a zone, the path of its file, or a POSIX rule such as JST-9. A rule with daylight
// saving needs its dates.
//
// # Signals and the terminal
//
// The command of "run" leads its own process group, so these cases differ from flock too:
//
//   - In a script or pipeline, the command gets the terminal only when it reads or configures it, so progress bars can be missing.
//     A later pager can suspend the script; continue with fg.
//   - In a pipeline, the command gets Ctrl-C a moment late, and can see the end of its input first.
//   - If the command has the terminal and dies by INT or QUIT, the calling script gets that signal too.
//   - The command's own call of setsid(2) fails. Put setsid before the command instead. On Linux, its program then counts as the
//     command, and not as a daemon.
//
// Repeats of a signal within 10 ms count as one. A small sh process beside the command detects a signal that was sent to every process.
// The command gets a signal twice if the sender includes the command, but omits that sh or needs over 0.2 s to reach it.
//
// If INT, QUIT or TERM arrives after the command has succeeded, it stops the background processes, and the exit status is 128 plus
// its number.
package main
