package slow

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestStartTakesAtMostFourConnects(t *testing.T) {
	for _, c := range []struct {
		name         string
		betweenNodes time.Duration
	}{
		{"distant client", 0},
		{"distant client and nodes", continental},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t, c.betweenNodes)
			link := f.newLink(slowlink.Config{RoundTrip: continental})
			var requests int
			start := medianTime(t, 3, func() error {
				p, _, err := f.start(link)
				requests = p.path.totalRequests()
				return err
			})
			connect := medianTime(t, 3, func() error {
				_, err := f.connectPlain(link)
				return err
			})
			testutil.Figure(t, "%s at %s: Open and Journal take %s and %d requests; gocql connects in %s; the ratio is %.1f",
				c.name, continental, start, requests, connect, start.Seconds()/connect.Seconds())
			if start > 4*connect {
				t.Error("the start takes more than four times as long as gocql's connect")
			}
		})
	}
}

// start opens a process and its journal over a link.
func (f *fixture) start(link *slowlink.Link) (*process, *cassandra.Journal, error) {
	p := f.newProcess()
	p.path.link = link
	if err := p.open(f.ctx); err != nil {
		return p, nil, err
	}
	journal, err := p.openJournal(f.ctx)
	return p, journal, err
}
