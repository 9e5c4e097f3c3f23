// Package internal groups the parts of the command. Its flags and most subcommands are in the folder above.
//
//   - run is 'tenure run'. runlock decides whom a run excludes, supervisor runs the program under a tenure, crontab reads cron
//     expressions, and promtext serves the metrics of --listen.
//   - overview is the bare 'tenure status', which 'tenure doctor' uses too. jobstatus has the states of jobs, and sinkadmin the
//     status and repair of partitions.
//   - backend connects, and searches for groups, sets and jobs. endpoint has the addresses, TLS, logins and all passwords.
//   - console has the streams, tables, exit statuses and the wording of errors.
package internal
