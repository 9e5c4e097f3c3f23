//go:build linux

package endtoend_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The tests of this file drive the demo's page in Chromium. The demo runs on its fake servers.

const cleanAudit = "Nothing lost, nothing credited twice"

// demo is a running demo.
type demo struct {
	*child.Process
	binary  string
	address string // of the page, with the key
}

func startDemo(t *testing.T, args ...string) demo {
	t.Helper()
	d := demo{binary: child.WorkTree.Build(t, "integration", "github.com/tenure-go/tenure/cmd/demo")}
	addresses := make(chan string, 1)
	d.Process = child.Run(t, "demo", exec.Command(d.binary, append(args, "--json")...), func(line []byte) {
		var round struct{ Kind, Page string }
		if json.Unmarshal(line, &round) != nil || round.Kind == "failed" {
			t.Logf("demo: %s", line)
		} else if round.Page != "" && len(addresses) == 0 {
			addresses <- round.Page
		}
	})
	select {
	case d.address = <-addresses:
	case <-d.Done():
		t.Fatal("the demo has ended without a page")
	}
	return d
}

func card(worker string) string { return fmt.Sprintf(".worker[data-key=%q]", worker) }

func button(worker, does string) string { return fmt.Sprintf("%s [data-do=%s]", card(worker), does) }

// takeControl stops the automatic faults, and waits until each of the three workers runs and owns a partition.
func (p tab) takeControl() {
	p.t.Helper()
	p.await("#add:enabled", "")
	for _, worker := range []string{"A", "B", "C"} { // No button can undo a fault that may be about to happen.
		call[bool](p, `(worker) => fetch('do', {method: 'POST', headers: {'Demo-Key': key()},
			body: JSON.stringify({round: state.round, do: 'thaw', worker})}).then((r) => r.ok)`, worker)
	}
	p.await(".log li", "automatic faults have stopped")
	p.await(".workers", `(running\s+owns partition.*){3}`)
}

// strike presses the button of a fault, and waits for the takeover.
func (p tab) strike(worker, does string) {
	p.t.Helper()
	p.await(card(worker), `running\s+owns partition`)
	takeovers := func() int { return strings.Count(p.texts(".log")[0], "over from "+worker) }
	before := takeovers()
	p.click(button(worker, does))
	p.until("a takeover from "+worker, func() bool { return takeovers() > before })
}

// provoke repeats a fault until it has interrupted a write, and undoes it when the new owner has worked for a while.
// On a busy machine, a worker may send no write in the time for which a button waits.
func (p tab) provoke(worker, does string, length time.Duration) {
	p.t.Helper()
	for interrupted := false; !interrupted; {
		p.strike(worker, does)
		interrupted = strings.Contains(p.texts(".log .fault")[0], "during a write")
		time.Sleep(length)
		p.await("#rate", "^[1-9]")
		p.click(button(worker, "thaw"))
	}
}

// switchFence ends the round, and waits for the next one.
func (p tab) switchFence() {
	p.t.Helper()
	before := p.texts("#round")
	p.click("#fence") // If that comes too late, the next round starts all the same.
	p.until("the next round", func() bool { return !slices.Equal(p.texts("#round"), before) })
}

// picture returns everything that the page draws of a round.
func (p tab) picture() string {
	p.t.Helper()
	return call[string](p, `() => document.querySelector('main').innerHTML`)
}

// standsStill fails the test unless the page says why it has stopped, and neither moves nor offers a button.
func (p tab) standsStill(why string) {
	p.t.Helper()
	p.await("#stale", why)
	p.inView("#stale")
	before := p.picture()
	time.Sleep(2 * time.Second)
	if after := p.picture(); after != before {
		p.t.Errorf("the picture has changed from\n%s\nto\n%s", before, after)
	}
	p.lacks("button:enabled")
}

// An owner is frozen by a button, others take over, its late write is refused, and the audit is clean.
func TestDemoPage(t *testing.T) {
	b := newBrowser(t)
	d := startDemo(t, "--stay")
	page := b.open(d.address, smallLaptop)
	page.takeControl()
	small, wide := b.open(d.address, phone), b.open(d.address, laptop)

	kill := page.centre(button("A", "kill"))
	page.do(chromedp.Focus(button("A", "freeze")), chromedp.KeyEvent(kb.Enter))
	page.await(card("A")+" .condition", "^frozen$")
	if now := page.centre(button("A", "kill")); now != kill {
		t.Errorf("Kill has moved from %v to %v", kill, now)
	}
	page.await(".log .owner", "over from A,")
	page.inView("button")
	page.await(".lane .now:has(.left:not([hidden]))", "lease")
	page.lacks(".lane .now:has(.left:not([hidden])):has(.lease[hidden])")
	for _, p := range []tab{page, small, wide} {
		p.look("frozen")
	}

	page.await("#rate", "^[1-9]")
	page.do(chromedp.Focus(button("A", "thaw")), chromedp.KeyEvent(kb.Enter))
	tokens := page.await(".log .refused", `A's late write .* token (\d+) is below the stored token (\d+)`)
	for _, p := range []tab{page, small, wide} {
		p.await(".track .refused small", tokens[1]+" < "+tokens[2])
	}

	small.click("#audit")
	small.await("#verdict", cleanAudit+`.*( 1 late write was| [2-9] late writes were) refused`)
	small.inView("#verdict")
	page.await("#lanes", "(no owner.*){4}")
	page.inView("button")
	for _, p := range []tab{page, small, wide} {
		p.look("audit")
	}

	address, _, _ := strings.Cut(d.address, "#")
	guest := b.open(address, phone)
	guest.await("#locked", "the buttons need the key")
	guest.lacks("button")

	page.await("#history", "Round 1, with the fence: "+cleanAudit) // The next round starts without a click.
	d.Signal(syscall.SIGINT)
	if status := d.AwaitExit().ExitCode(); status != 130 {
		t.Errorf("after Ctrl-C: exit status %d, want 130", status)
	}
	if left := processesOf(t, d.binary); len(left) > 0 {
		t.Errorf("the demo left processes behind: %v", left)
	}
}

// One tab follows a demo that is suspended, killed, started again on the same port, and stopped by Ctrl-C.
func TestDemoPageStopsWithTheDemo(t *testing.T) {
	b := newBrowser(t)
	first := startDemo(t, "--stay")
	page := b.open(first.address, laptop)
	page.await(".track .refused", "")
	first.Freeze()
	page.standsStill("does not respond")
	page.look("suspended")
	first.Thaw()
	page.until("the warning is gone", func() bool { return len(page.texts("#stale")) == 0 })
	first.Kill()
	page.standsStill("does not respond")

	address, err := url.Parse(first.address)
	testutil.Must(t, err)
	second := startDemo(t, "--stay", "--page", address.Host)
	page.await("#locked", "this run of the demo")
	page.lacks("button")
	page.do(chromedp.Evaluate[chromedp.Void]("location.href = " + strconv.Quote(second.address)))
	page.takeControl()
	page.provoke("A", "freeze", time.Second)
	page.await(".track .refused", "")
	small := b.open(second.address, phone)

	second.Signal(syscall.SIGINT)
	for _, p := range []tab{small, page} {
		p.standsStill("stopped, by Ctrl-C.*final state")
		p.await("#lanes", "(no owner.*){4}")
		p.await(".workers", "(stopped.*){3}")
		p.look("stopped")
	}
	marks, entries := page.texts(".track .refused"), page.texts(".log .refused")
	if counter := page.texts("#late")[0]; strconv.Itoa(len(marks)) != counter || len(entries) != len(marks) {
		t.Errorf("marks %q and entries %q beside a counter of %s", marks, entries, counter)
	}
	if fresh := small.texts(".log li"); !slices.Equal(page.texts(".log li"), fresh) {
		t.Errorf("the old tab shows\n%q\nand a new one\n%q", page.texts(".log li"), fresh)
	}
}

// Every interrupted write gets its outcome. The report has the whole round, also if the live page has only its last minute.
func TestDemoPageShowsEveryInterruptedWrite(t *testing.T) {
	b := newBrowser(t)
	report := filepath.Join(t.TempDir(), "report.html")
	d := startDemo(t, "--report", report)
	page := b.open(d.address, laptop)
	page.takeControl()
	page.provoke("A", "cut", 6*time.Second) // The library stops waiting for the answer after 5.5 s.
	page.await(".log .refused", "A's late write")
	page.await(".track .refused", "")

	page.strike("B", "freeze")
	page.click(button("B", "kill"))
	page.await(".log .unknown", "B's interrupted write .* UNKNOWN outcome: the worker ended")
	page.await(".track .unknown", "")
	page.look("outcomes")

	page.until("the refusal is older than a minute", func() bool { return len(page.texts(".track .refused")) == 0 })
	page.click("#audit")
	page.standsStill("The demo has ended")
	if status := d.AwaitExit().ExitCode(); status != 0 {
		t.Errorf("exit status %d", status)
	}
	for _, s := range []screen{laptop, phone} {
		saved := b.open("file://"+report, s)
		refusals := saved.await("#verdict", cleanAudit+`.* (\d+) late writes? \w+ refused. The outcome of \d+ writes? is unknown`)[1]
		if marks := saved.texts(".track .refused"); strconv.Itoa(len(marks)) != refusals {
			t.Errorf("the report has the marks %q for %s refusals", marks, refusals)
		}
		saved.await("header", "Workers credit payments")
		saved.await("#phase", `began on \w+ \d+, 2\d\d\d`)
		saved.lacks("button")
		saved.look("report")
	}
}

// A double click ends one round, and earlier rounds take no room from the timeline.
func TestDemoPageKeepsRoundsApart(t *testing.T) {
	b := newBrowser(t)
	d := startDemo(t, "--stay")
	page := b.open(d.address, laptop)
	page.await("#fence", "End the round and turn the fence off")
	page.await("#fence:enabled", "")
	call[bool](page, `() => { $('fence').click(); $('fence').click(); return true; }`)
	page.await(".status", "Round 2, without the fence. Payments are running")
	at := page.click("#add")
	page.do(chromedp.MouseClickXY(at.X, at.Y, chromedp.ClickCount(2)))
	page.await(card("D"), "owns partition")
	page.await("#round", "Round 2,")
	page.lacks(card("E"))

	for range 27 {
		page.switchFence()
	}
	page.until("a clean audit without the fence", func() bool { // On a busy machine, an automatic fault can do damage first.
		page.switchFence()
		page.click("#audit")
		return strings.Contains(page.await("#verdict", ".+")[0], "Without the fence, that is only luck")
	})
	page.inView(".lane")
	page.look("many-rounds")
	b.open(d.address, phone).look("many-rounds")
}

// The audit needs no surviving worker, and the buttons work in more tabs than a browser has connections to one server.
func TestDemoPageAuditsAfterAllWorkersAreKilled(t *testing.T) {
	b := newBrowser(t)
	d := startDemo(t, "--stay")
	page := b.open(d.address, laptop)
	page.takeControl()
	for range 7 {
		b.open(d.address, phone)
	}
	for _, worker := range []string{"A", "B", "C", "D", "E", "F", "G", "H"} { // The library would take so many kills for a crash loop.
		if worker > "C" {
			page.click("#add")
			page.await(card(worker), "owns partition")
		}
		page.click(button(worker, "kill"))
		page.await(card(worker), "killed")
	}
	page.await("#phase", "No worker is running")
	page.click("#audit")
	page.await("body", cleanAudit)
}

// The library keeps work from a worker that loses one session after another.
func TestDemoPageExplainsABackoff(t *testing.T) {
	b := newBrowser(t)
	page := b.open(startDemo(t, "--stay").address, laptop)
	page.takeControl()
	for losses := 0; page.find("#backoffs", ".") == nil; losses++ {
		if losses == 10 {
			t.Fatalf("no backoff after %d lost sessions", losses)
		}
		page.strike("A", []string{"freeze", "cut"}[losses%2])
		page.click(button("A", "thaw"))
		page.await(card("A"), `running\s+(owns partition|in backoff)`)
	}
	page.await(".log li", `A is in backoff, because its session has expired ([3-9]|10) times`)
	page.look("backoff")
	page.await(card("A"), "owns partition")
	page.until("the reason is gone", func() bool { return page.find("#backoffs", ".") == nil })
}

// Each text in a state stays text, on the page and in a report.
func TestDemoPageShowsMarkupAsText(t *testing.T) {
	b := newBrowser(t)
	report := filepath.Join(t.TempDir(), "report.html")
	d := startDemo(t, "--stay", "--report", report)
	page := b.open(d.address, laptop)
	page.click("#audit")
	page.await("#round", "Round 2")
	const markup = `</script><img src=x><b id="injected">`
	const replaceTexts = `(markup) => {
		const next = structuredClone(state);
		next.run = 'other';
		next.servers = markup;
		next.past = [markup, markup];
		next.verdict = {kind: 'failed', title: markup, text: markup};
		next.log.push({ms: 0, kind: 'note', text: markup});
		next.workers.push({name: 'Z', condition: 'left', place: markup, backoff: markup});
		show(next, markup);
		return document.querySelector('img, #injected') ? -1 : document.body.innerText.split(markup).length - 1;
	}`
	for _, p := range []tab{page, b.open("file://"+report, laptop)} {
		if n := call[int](p, replaceTexts, markup); n < 8 {
			t.Errorf("the markup is shown %d times as text, want 8; -1 means that it has become an element", n)
		}
	}
}

// No order of clicks ends or locks the demo, or damages a fenced round.
func TestDemoPageSurvivesRandomClicks(t *testing.T) {
	b := newBrowser(t)
	seed := testutil.Seed(t, 1)
	rng := rand.New(rand.NewPCG(seed, 0))
	page := b.open(startDemo(t, "--stay", "--seed", fmt.Sprint(seed)).address, screen{1280, 2000, "light"})
	for range 120 {
		selector := []string{".worker button:enabled, #add:enabled", "button:enabled"}[rng.IntN(4)/3]
		page.await("button:enabled", "")
		places := call[[]point](page, `(s) => [...document.querySelectorAll(s)].filter((e) => e.checkVisibility())
			.map((e) => e.getBoundingClientRect()).map((r) => ({X: r.x + r.width / 2, Y: r.y + r.height / 2}))`, selector)
		if choice := rng.Int(); len(places) > 0 {
			at := places[choice%len(places)]
			page.do(chromedp.MouseClickXY(at.X, at.Y))
		}
		time.Sleep([]time.Duration{0, 0, 50, 300, 300, 1000, 4000}[rng.IntN(7)] * time.Millisecond)
	}
	page.look("random")

	for range 3 { // Of the last two rounds, one has the fence.
		page.switchFence()
	}
	page.click("#history summary")
	rounds := page.texts("#history :is(summary, li)")
	for _, text := range rounds {
		if strings.Contains(text, "No audit") || strings.Contains(text, "with the fence") && !strings.Contains(text, cleanAudit) {
			t.Errorf("%s", text)
		}
	}
	if page.find("#history", "with the fence: "+cleanAudit) == nil {
		t.Errorf("no fenced round in %q", rounds)
	}
	t.Logf("%q", rounds)
}

// processesOf returns the pids that run the binary.
func processesOf(t *testing.T, path string) []string {
	t.Helper()
	links, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		t.Fatal(err)
	}
	var pids []string
	for _, l := range links {
		if target, err := os.Readlink(l); err == nil && target == path {
			pids = append(pids, strings.Split(l, "/")[2])
		}
	}
	return pids
}
