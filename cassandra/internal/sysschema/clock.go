package sysschema

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// nowInMillis selects the time of the node that answers.
const nowInMillis = "toUnixTimestamp(now()) AS millis"

// ClockOffset bounds how far a server's clock is ahead of the local one.
type ClockOffset struct {
	Low, High time.Duration
	Known     bool
}

// MinSkew returns a lower bound on the difference between two clocks.
func (i ClockOffset) MinSkew(j ClockOffset) time.Duration {
	if !i.Known || !j.Known {
		return 0
	}
	return max(i.Low-j.High, j.Low-i.High, 0)
}

// ReadClock measures the clock offset of one node, and returns that node's id.
func (a Reader) ReadClock(ctx context.Context, r cqlclient.Route) (ClockOffset, string, error) {
	before := time.Now()
	res, err := Read(ctx, a, r, cqlclient.One, (*settingRow).destinations, cqlclient.Statement{CQL: SelectClock})
	after := time.Now()
	if err != nil || len(res.Rows) == 0 {
		return ClockOffset{}, "", err
	}
	// The server read its clock between before and after, and truncated it to milliseconds.
	server := time.UnixMilli(cqlclient.OrZero(res.Rows[0].millis))
	return ClockOffset{Low: server.Sub(after), High: server.Add(time.Millisecond).Sub(before), Known: true}, res.Host, nil
}
