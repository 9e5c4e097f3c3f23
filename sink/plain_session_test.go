package sink_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

func TestPlainSessionIsRefused(t *testing.T) {
	layouts(t, func(w *world) {
		w.cfg.Session = must(w.cql.ClusterConfig().CreateSession())
		defer w.cfg.Session.Close()
		_, checkErr := sink.Check(w.ctx(), w.cfg)
		runErr := sink.RunStateful(w.ctx(), w.cfg, w.load)
		for _, err := range []error{checkErr, runErr} {
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "cassandra.Configure") || strings.Contains(err.Error(), "CreateOffsetTable") {
				w.t.Errorf("got %v, want only the remedy for the session", err)
			}
		}
	})
}
