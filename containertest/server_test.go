package containertest

import (
	"testing"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"
)

func TestLogWaitUsesStartLimit(t *testing.T) {
	var req testcontainers.GenericContainerRequest
	if err := waitForLog("ready")(&req); err != nil {
		t.Fatal(err)
	}
	log := req.WaitingFor.(*wait.MultiStrategy).Strategies[0].(*wait.LogStrategy)
	if got := log.Timeout(); got == nil || *got != startLimit {
		t.Fatalf("the log strategy's timeout is %v, want %v", got, startLimit)
	}
}
