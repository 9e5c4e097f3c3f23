package main

import (
	"testing"

	"github.com/tenure-go/tenure/examples/internal/example"
)

func TestEveryPaymentIsCredited(t *testing.T) { example.Start(t, run).Await(1, "add up to 5050") }
