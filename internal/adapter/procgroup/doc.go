// Package procgroup reads the state of processes and process groups from /proc. Only Ancestors exists on systems other
// than Linux.
package procgroup
