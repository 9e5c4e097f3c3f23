package main

import (
	"testing"

	"github.com/tenure-go/tenure/examples/internal/example"
)

func TestEveryPaymentGetsAReceipt(t *testing.T) { example.Start(t, run).Await(1, "100 receipts") }
