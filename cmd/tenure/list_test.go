package main

import (
	"strings"
	"testing"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestListingsWithoutGroups(t *testing.T) {
	t.Parallel()
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := onVirtualKafka(t)
		for args, want := range map[string]string{
			"list": "RESOURCE  OWNER  TOKEN  GROUP\n", "list --json": "",
			"members": "OWNER  SESSION  HOST  GROUP\n", "members --json": "",
		} {
			var stdout, stderr transcript
			status := c.execute(t.Context(), strings.Fields(args), nil, &stdout, &stderr)
			if status != 0 || stdout.String() != want || !strings.Contains(stderr.String(), "check the ACLs") {
				t.Errorf("%s: status %d, output %q, messages %q", args, status, &stdout, &stderr)
			}
		}
		c.want(console.ExitFailed, "misspelt", "list", "--group=misspelt")
	})
}
