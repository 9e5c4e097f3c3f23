//go:build linux || darwin || freebsd

package supervisor

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestOneReportCancelsOneSignal(t *testing.T) {
	const term, hup = syscall.SIGTERM, syscall.SIGHUP
	type signals = map[int]syscall.Signal // by millisecond
	for name, test := range map[string]struct {
		caller, witness signals
		want            string
	}{
		"only the caller":           {signals{0: term}, nil, "200 forward terminated"},
		"only the witness":          {nil, signals{0: term}, ""},
		"the caller first":          {signals{0: term}, signals{150: term}, "150 drop terminated"},
		"the witness first":         {signals{900: term}, signals{0: term}, "900 drop terminated"},
		"an old report":             {signals{1100: term}, signals{0: term}, "1300 forward terminated"},
		"another signal's report":   {signals{0: term}, signals{1: hup}, "200 forward terminated"},
		"a broadcast, then another": {signals{0: term, 2: term}, signals{1: term}, "1 drop terminated, 202 forward terminated"},
		"a deliberate second":       {signals{0: term, 20: term}, nil, "200 forward terminated, 220 forward terminated"},
		"timeout(1)":                {signals{0: term, 1: term}, nil, "200 forward terminated"},
		"two signals":               {signals{0: term, 1: hup}, nil, "200 forward terminated, 201 forward hangup"},
	} {
		var filter signalFilter
		var got []string
		for ms := range 2000 {
			at := time.Duration(ms) * time.Millisecond
			if s, ok := test.caller[ms]; ok {
				filter.held = append(filter.held, arrival{s, at})
			}
			if s, ok := test.witness[ms]; ok {
				filter.reported = append(filter.reported, arrival{s, at})
			}
			if s, broadcast := filter.next(at); broadcast {
				got = append(got, fmt.Sprint(ms, " drop ", s))
			} else if s != 0 {
				got = append(got, fmt.Sprint(ms, " forward ", s))
			}
		}
		if strings.Join(got, ", ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
