package kafka

import (
	"errors"

	"github.com/tenure-go/tenure/ownership"
)

// reportStartup passes the startup check's warnings and unchecked items to OnTrouble.
func (o *Ownership) reportStartup(r Report) {
	for _, f := range r.Findings {
		o.base.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: o.cfg.Group, Attempt: 1, Err: f})
	}
	for _, u := range r.Unchecked {
		o.base.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Resource: o.cfg.Group, Attempt: 1, Err: errors.New("not checked: " + u)})
	}
}
