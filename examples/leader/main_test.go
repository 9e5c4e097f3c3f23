package main

import (
	"strconv"
	"testing"

	"github.com/tenure-go/tenure/examples/internal/example"
)

func TestReplicasLeadInTurn(t *testing.T) {
	for _, *backend = range []string{"cassandra", "kafka"} {
		t.Run(*backend, func(t *testing.T) {
			var last int64
			for _, term := range example.Start(t, run).Await(3, `(\S+) leads with token (\d+)\n(?:\S+ ticks\n){3}(\S+) shuts down`) {
				token, _ := strconv.ParseInt(term[2], 10, 64)
				if token <= last || term[1] != term[3] {
					t.Errorf("after token %d:\n%s", last, term[0])
				}
				last = token
			}
		})
	}
}
