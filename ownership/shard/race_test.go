//go:build race

package shard_test

import "runtime"

// The race detector crashes when two threads run timers of one synctest bubble at once (golang/go#78156).
func init() { runtime.GOMAXPROCS(1) }
