package endpoint

import (
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/endpoint/endpointtest"
)

func TestMain(m *testing.M) {
	endpointtest.UnsetVariables()
	m.Run()
}
