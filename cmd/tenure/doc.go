// Command tenure inspects and operates Tenure's locks, shard sets, sinks and journals on Cassandra or Kafka, and runs
// other programs under a lock. See "tenure help" and docs/reference/cli.md. This comment has the rare cases.
//
// # Input and output
//
// Variables must be UTF-8. An empty variable counts as unset. White space around a variable's value is ignored, but a
// password loses only its final line endings. The flags of a single command, such as --session-file, have no variables.
//
// Names are compared byte by byte. --timeout limits only the start of "list", "members" and "watch".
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
// As under flock, the command of "run" inherits all file descriptors and can prompt on the terminal. But it leads its own process group:
//
//   - Ctrl-Z does not suspend the command, because it would keep the lock.
//   - If the command handles Ctrl-C and exits, the calling script continues.
//   - If a run in the background uses the terminal, it is suspended and renewals stop. Use fg before the safe deadline.
//   - In a script or pipeline, the command gets the terminal only when it reads or configures it, so progress bars can be missing.
//     A later pager can suspend the script; continue with fg.
//   - In a pipeline, the command gets Ctrl-C a moment late, and can see the end of its input first.
//   - If the command has the terminal and dies by INT or QUIT, the calling script gets that signal too.
//   - The command's own call of setsid(2) fails. Put setsid before the command instead. On Linux, its program then counts as the
//     command, and not as a daemon.
//
// systemd signals both tenure and the command, which normally still gets that signal only once. That needs /bin/sh; without it, set
// KillMode=mixed.
//
// After INT, QUIT or TERM, "run" stops the background processes that outlive the command, unless the command handles the signal and
// exits with 0. If the command has already succeeded, the exit status is then 128 plus the signal's number.
package main
