//go:build race

package worker_test

import "runtime"

// The race detector crashes when two threads run timers of one bubble of
// testing/synctest at the same time (golang/go#78156; seen with Go 1.26.8). With
// one thread they cannot.
func init() { runtime.GOMAXPROCS(1) }

func init() { raceDetector = true }
