package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
)

// planted are bugs of cqlfake, made by sending it other statements than the real
// server gets.
var planted = map[string]func(*statement){
	// It is true on null, too.
	"!= is taken for >": func(s *statement) {
		for i := range s.conds {
			if name, ok := strings.CutSuffix(s.conds[i].f, " != %"); ok {
				s.conds[i].f = name + " > %"
			}
		}
	},
	"the last of several conditions is forgotten": func(s *statement) {
		if n := len(s.conds); n > 1 {
			s.conds = s.conds[:n-1]
		}
	},
	"IF EXISTS always holds": func(s *statement) { s.exists = false },
	"a timestamp is ignored": func(s *statement) { s.ts = nil },
	"a limit is one too high": func(s *statement) {
		if s.limit != nil && !s.limit.unset {
			v := intVal("int", int64(s.limit.bytes[3])+1)
			v.bind = s.limit.bind
			s.limit = v
		}
	},
}

// A bug that is planted on purpose is found, and shrunk to a few statements.
func TestPlanted(t *testing.T) {
	addr := address(t, "5.0.6")
	i := 0
	for name, change := range planted {
		i++
		t.Run(name, func(t *testing.T) {
			w, err := newWorker(addr, cluster.RunName(fmt.Sprint("p", i)), "5.0.6")
			if err != nil {
				t.Fatal(err)
			}
			defer w.close()
			w.alter = func(s *statement) *statement {
				c := s.clone()
				change(c)
				for _, sub := range c.subs {
					change(sub)
				}
				return c
			}
			seed := masterSeed(t)
			for n := range 40 {
				s := newScript(seed+uint64(n)*0x9e3779b97f4a7c15, 120)
				v, err := w.play(s, nil)
				if err != nil || !v.differs() {
					continue
				}
				small, at := w.shrink(s, v, 20*time.Second)
				t.Logf("found in script %d of seed %d\n%s", n, seed, report(small, at))
				if len(small.statements) > 8 {
					t.Errorf("shrunk to %d statements only", len(small.statements))
				}
				return
			}
			t.Errorf("not found with seed %d", seed)
		})
	}
}
