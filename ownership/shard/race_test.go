//go:build race

package shard_test

import (
	"runtime"

	"github.com/tenure-go/tenure/internal/testing/racetest"
)

// The race detector crashes when two threads run timers of one synctest bubble at once (golang/go#78156).
func init() { runtime.GOMAXPROCS(1) }

func init() { racetest.ShortenIfDefaultTimeout() }
