package sysschema

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

func TestDisagreementNamesItsCause(t *testing.T) {
	node := func(address, release string, version byte) nodeSchema {
		return nodeSchema{address: address, release: release, version: &cqlclient.UUID{version}, tokens: []string{"0"}}
	}
	coordinator := node("", "5.0.6", 1)
	for _, c := range []struct {
		peers []nodeSchema
		want  error
		text  string
	}{
		{[]nodeSchema{node("a", "5.0.9", 1), node("b", "4.1.10", 1), {address: "removed"}}, nil, ""},
		{[]nodeSchema{node("a", "5.0.6", 1), node("b", "5.0.9", 2)}, cqlclient.ErrNoAgreement, "node b differs"},
		{[]nodeSchema{node("a", "5.0.6", 3), node("b", "4.1.10", 2)}, ErrMixedVersions, "node b runs 4.1.10 and the coordinator runs 5.0.6"},
	} {
		if err := disagreement(coordinator, c.peers); !errors.Is(err, c.want) || !strings.Contains(fmt.Sprint(err), c.text) {
			t.Errorf("got %v, want %v with %q", err, c.want, c.text)
		}
	}
}
