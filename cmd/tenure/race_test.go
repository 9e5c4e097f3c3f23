//go:build race

package main

import "github.com/tenure-go/tenure/internal/testing/racetest"

func init() {
	raceDetector = true
	racetest.ShortenIfDefaultTimeout()
}
