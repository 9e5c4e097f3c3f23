package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// TestMain is also the workers' main, for they are this binary. No goroutine is
// left in the end, but for two flaws of gocql: closing a session does not wake what
// sleeps between two tries to connect, so it is given time; and a session that is
// closed the moment it has opened keeps its heartbeat for ever.
func TestMain(m *testing.M) {
	beChild()
	flag.Parse()
	_ = flag.Set("test.parallel", "32") // a round mostly waits, so that all can be played at once
	code := m.Run()
	if code == 0 {
		heartbeat := goleak.IgnoreAnyFunction("github.com/gocql/gocql.(*controlConn).heartBeat")
		err := goleak.Find(heartbeat)
		// After a keyspace's creation, gocql waits up to a minute for schema agreement, even on a closed session.
		for end := time.Now().Add(90 * time.Second); err != nil && time.Now().Before(end); {
			err = goleak.Find(heartbeat)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

func noEnv(string) string { return "" }

func parsed(t *testing.T, args ...string) options {
	t.Helper()
	o, err := parse(args, noEnv, new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// Payments continue while a worker is frozen or killed. With the fence, the ledger stays correct. Without it, a freeze loses
// payments, and a kill credits some twice.
func TestRound(t *testing.T) {
	testutil.SkipIfShort(t) // It needs a short lease.
	t.Parallel()
	for _, fenced := range []bool{true, false} {
		for _, what := range []fault{freezing, killing} {
			t.Run(fmt.Sprintf("fenced=%v/%s", fenced, what), func(t *testing.T) {
				t.Parallel()
				o := parsed(t)
				s, err := openServers(t.Context(), o)
				if err != nil {
					t.Fatal(err)
				}
				defer s.close()
				s.Timing = timing(2 * time.Second)
				r, err := newRound(t.Context(), s, o, nil, fenced)
				if err != nil {
					t.Fatal(err)
				}
				defer r.end(t.Context())
				got, err := r.play(t.Context(), func(ctx context.Context) error { return r.follow(ctx, []act{{what: what, whom: 1}}) })
				if err != nil {
					t.Fatalf("%v\n%s", err, r.board.encode())
				}
				ok := got.clean() && got.Payments > 0 && (what == killing || got.Refused > 0)
				switch {
				case fenced:
				case what == killing: // its last write arrived, and its payments come again
					ok = got.Duplicated > 0
				default: // its last write arrives over those of others
					ok = got.Lost > 0 && got.Landed > 0
				}
				if !ok {
					t.Errorf("%+v\n%s", got, r.board.encode())
				}
			})
		}
	}
}

// With --stay, a round that fails names its cause, and the demo goes on.
func TestAFailedRoundEndsOnlyItself(t *testing.T) {
	t.Parallel()
	s := &session{options: parsed(t, "--stay")}
	var err error
	if s.servers, err = openServers(t.Context(), s.options); err != nil {
		t.Fatal(err)
	}
	defer s.servers.close()
	r, err := newRound(t.Context(), s.servers, s.options, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	s.board.Store(r.board)
	r.access.Cassandra.Password = "wrong"
	go func() {
		if r.board.await(t.Context(), "", func(s *state) bool { return s.Phase == finished }) == nil {
			_ = s.order(t.Context(), request{Round: 1, Do: "again"}) // It only shortens the pause.
		}
	}()
	if next, _, err := s.round(t.Context(), r, newView(new(bytes.Buffer), s.options), nil); next == nil || err != nil {
		t.Fatalf("next %v, error %v", next, err)
	}
	r.board.look(func(s *state) {
		if v := s.Verdict; v.Kind != "failed" || !strings.Contains(v.Text, "password") || s.Audit != nil {
			t.Errorf("verdict %+v, audit %+v", v, s.Audit)
		}
	})
}

// A demo that is broken off ends at once and closes all it has, whatever it was doing.
func TestBrokenOffAtAnyTime(t *testing.T) {
	t.Parallel()
	why := errors.New("broken off")
	for _, ms := range []time.Duration{0, 10, 50, 200, 1000} {
		ctx, cancel := context.WithCancelCause(t.Context())
		timer := time.AfterFunc(ms*time.Millisecond, func() { cancel(why) })
		var out bytes.Buffer
		ok, err := play(ctx, parsed(t), &out)
		timer.Stop()
		if ok || !errors.Is(err, why) && !errors.Is(err, context.Canceled) {
			t.Errorf("after %d ms: ok %v, error %v\n%s", ms, ok, err, &out)
		}
	}
}

// The audit counts each kind of damage, and takes no line for money that is in no
// balance.
func TestAudit(t *testing.T) {
	paid := func(id, account string, cents int64) payment { return payment{id, account, cents} }
	a1, a2, b1 := paid("pay-1", "a", 100), paid("pay-2", "a", 50), paid("pay-3", "b", 7)
	b := &books{paid: map[string]booked{"pay-1": {a1, 0}, "pay-2": {a2, 0}, "pay-3": {b1, 1}}}
	right := entries{
		balances: map[string]balance{"a": {150, 2}, "b": {7, 1}},
		lines:    []line{{"a", 1, a1}, {"a", 2, a2}, {"b", 1, b1}},
	}
	all := audit{Payments: 3, Accounts: 2, Cents: 157}
	for name, c := range map[string]struct {
		change func(*entries)
		want   func(*audit)
	}{
		"right": {func(*entries) {}, func(*audit) {}},
		"a line is missing": {
			func(e *entries) { e.lines = e.lines[1:] },
			func(a *audit) { a.Lost = 1 },
		},
		"a balance fell back": {
			func(e *entries) { e.balances["a"] = balance{100, 1} },
			func(a *audit) { a.Lost, a.Wrong, a.OffBy = 1, 1, 50 },
		},
		"a payment came twice": {
			func(e *entries) {
				e.balances["b"], e.lines = balance{14, 2}, append(e.lines, line{"b", 2, b1})
			},
			func(a *audit) { a.Duplicated, a.Wrong, a.OffBy = 1, 1, 7 },
		},
		"nothing is there": {
			func(e *entries) { *e = entries{} },
			func(a *audit) { a.Lost, a.Wrong, a.OffBy = 3, 2, 157 },
		},
	} {
		found := entries{maps.Clone(right.balances), append([]line{}, right.lines...)}
		want := all
		c.change(&found)
		c.want(&want)
		if got := b.compare(found); got != want || got.clean() != (name == "right") {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

// The same seed makes the same plan, which begins with a freeze and has every fault.
func TestPlan(t *testing.T) {
	differ := false
	for seed := range uint64(20) {
		plan := planOf(seed)
		kinds := map[fault]bool{}
		for _, a := range plan {
			kinds[a.what] = true
		}
		if plan[0].what != freezing || len(kinds) != 3 || !reflect.DeepEqual(plan, planOf(seed)) {
			t.Errorf("seed %d: %+v", seed, plan)
		}
		differ = differ || !reflect.DeepEqual(plan, planOf(0))
	}
	if !differ {
		t.Error("all seeds make one plan")
	}
}

func TestView(t *testing.T) {
	b := newBoard(access{}, state{Seed: 7, Servers: "stand-ins"})
	tell := func(o options) string {
		var out bytes.Buffer
		v := newView(&out, o)
		v.begin(b, nil)
		v.end(audit{Fenced: true, Payments: 3, Refused: 1}, nil)
		return out.String()
	}
	b.update(func(s *state, _ int64) { s.say(1500, entry{Kind: kindNote, Text: "A starts"}) })
	if got := tell(options{}); !strings.Contains(got, "\n  1.50s  A starts\n") || !strings.Contains(got, "0 lost, 0 duplicated") || strings.Contains(got, "\x1b") {
		t.Errorf("got\n%s", got)
	}
	if got := tell(parsed(t)); !strings.Contains(got, "--stay") {
		t.Errorf("the end of a run does not mention --stay:\n%s", got)
	}
	for _, arg := range []string{"--stay", "--page="} { // --stay needs the page.
		if got := tell(parsed(t, arg)); strings.Contains(got, "--stay") {
			t.Errorf("a run with %s suggests --stay:\n%s", arg, got)
		}
	}
	var kinds []string
	for line := range strings.Lines(tell(parsed(t, "--json"))) {
		var o struct{ Kind string }
		if err := json.Unmarshal([]byte(line), &o); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		kinds = append(kinds, o.Kind)
	}
	if fmt.Sprint(kinds) != "[round note audit]" {
		t.Errorf("got %v", kinds)
	}
	// In a terminal the present stands below what happened, until the end.
	var out bytes.Buffer
	v := newView(&out, options{})
	v.draw([]string{"one"}, []string{"now", "here"})
	v.draw([]string{"two"}, nil)
	if got, want := out.String(), "one\n\x1b[?7lnow\nhere\n\x1b[?7h\x1b[2A\x1b[Jtwo\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAllFaultsAtOnce(t *testing.T) {
	args := []string{
		"--bogus", "--cassandra", "good,bad host,:9042,h:99999", "stray", "--keyspace", "1st", "--page", "8080", "--seed", "none", "more",
	}
	env := func(name string) string { return map[string]string{"CASSANDRA_PASSWORD": "secret"}[name] }
	_, err := parse(args, env, new(bytes.Buffer))
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{"bogus", `"bad host"`, `":9042"`, `"h:99999"`, `"stray"`, `"more"`, `"1st"`, `"8080"`, `"none"`, "CASSANDRA_USER"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not name %s:\n%v", want, err)
		}
	}
	if strings.Contains(err.Error(), "secret") {
		t.Error("the error tells the password")
	}
	var out, errOut bytes.Buffer
	if code := run(args, env, &out, &errOut); code != exitUsage || out.Len() > 0 || errOut.Len() == 0 {
		t.Errorf("exit status %d, output %q, errors %q", code, &out, &errOut)
	}
}

func TestOptions(t *testing.T) {
	for _, bad := range [][]string{{"--keyspace", "k"}, {"--cassandra", ""}, {"--kafka", "h:0"}, {"--stay", "--page="}, {"--seed", "-1"}, {"--report", "missing/page.html"}} {
		if _, err := parse(bad, noEnv, new(bytes.Buffer)); err == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
	env := func(name string) string { return "env-" + name }
	o, err := parse([]string{"--cassandra", "h1,h2:9043,::1,[::1]:9042", "--seed", "5"}, env, new(bytes.Buffer))
	if err != nil || len(o.cassandra.Hosts) != 4 || o.cassandra.Password != "env-CASSANDRA_PASSWORD" || o.kafka.User != "" || o.seed != 5 {
		t.Errorf("%+v, %v", o, err)
	}
	var out bytes.Buffer
	if _, err := parse([]string{"--help"}, noEnv, &out); !errors.Is(err, flag.ErrHelp) || !strings.Contains(out.String(), "-cassandra") {
		t.Errorf("help: %v\n%s", err, &out)
	}
}

func TestReplication(t *testing.T) {
	var nodes []cassandra.Node
	for range 5 {
		nodes = append(nodes, cassandra.Node{DataCenter: "a"})
	}
	if got := replication(append(nodes, cassandra.Node{DataCenter: "b"})); !maps.Equal(got, map[string]int{"a": 3, "b": 1}) {
		t.Errorf("got %v", got)
	}
}
