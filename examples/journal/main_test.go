package main

import (
	"testing"

	"github.com/tenure-go/tenure/examples/internal/example"
)

func TestTransfersAddUp(t *testing.T) { example.Start(t, run).Await(1, "checking -30, savings 30") }
