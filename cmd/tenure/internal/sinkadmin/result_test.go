package sinkadmin

import (
	"testing"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

func TestUnfinishedRemovalOfTimersIsNotReportedAsRefused(t *testing.T) {
	for _, c := range []struct {
		block   string
		outcome sinkctl.Outcome
		want    string
	}{
		{sinkctl.Timers, sinkctl.Moved, resultUnknown},
		{sinkctl.Timers, sinkctl.TooLate, resultUnknown},
		{sinkctl.Timers, sinkctl.Applied, resultApplied},
		{sinkctl.Expired, sinkctl.Moved, resultRefused},
	} {
		row := newResultRow(sinkctl.Request{
			Action: sinkctl.Accept,
			Change: &sinkctl.Change{Kind: c.block},
			Result: &sinkctl.Result{Outcome: c.outcome},
		})
		if row.Result != c.want || row.isPending() {
			t.Errorf("%+v: got %+v", c, row)
		}
	}
}
