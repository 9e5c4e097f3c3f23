// Package procgroup reads the state of processes and process groups from /proc. It is empty on systems other than Linux.
package procgroup
