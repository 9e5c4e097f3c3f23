//go:build linux

package endtoend_test

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// pageLimit bounds each wait for the page.
const pageLimit = 3 * time.Minute

// screen is the window of a tab.
type screen struct {
	width, height int64
	scheme        string
}

var (
	laptop      = screen{1280, 800, "light"}
	smallLaptop = screen{1366, 640, "light"} // 1366 by 768, less the bars of the browser and the desktop
	phone       = screen{390, 844, "dark"}
)

// browser is one Chromium, whose tabs share their connections.
type browser struct {
	t   *testing.T
	ctx context.Context
}

func newBrowser(t *testing.T) browser {
	t.Helper()
	testutil.FullOnly(t)
	path, err := exec.LookPath("chromium")
	if err != nil && os.Getenv("CI") == "" {
		t.Skipf("%v; install chromium", err)
	}
	testutil.Must(t, err)
	// The sandbox does not run as root. The browser opens only the test's own pages.
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.StartTimeout(pageLimit))
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	ctx, stop = chromedp.NewContext(ctx)
	t.Cleanup(stop)
	testutil.Must(t, chromedp.Do(ctx))
	return browser{t, ctx}
}

// tab is one page. The test fails if the page's script throws, or breaks its content security policy.
type tab struct {
	t      *testing.T
	ctx    context.Context
	screen screen
}

// failedRequest matches what Chromium logs for a stopped demo or a refused button.
var failedRequest = regexp.MustCompile(`Failed to load resource: (net::|.* 409 )`)

func (b browser) open(address string, s screen) tab {
	b.t.Helper()
	ctx, stop := chromedp.NewContext(b.ctx, chromedp.WithNewWindow(true))
	p := tab{b.t, ctx, s}
	testutil.Must(b.t, chromedp.Do(ctx))
	messages, read := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(read)
		for m, err := range messages {
			if err == nil && (m.IsException() || m.Type == "error" && !failedRequest.MatchString(m.Text)) {
				b.t.Errorf("the page logs: %v", m)
			}
		}
	}()
	b.t.Cleanup(func() {
		stop()
		<-read
	})
	scheme := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: s.scheme}}}
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, scheme)
	testutil.Must(b.t, err)
	p.do(chromedp.EmulateViewport(s.width, s.height), chromedp.Navigate(address))
	p.await(".worker", "")
	return p
}

func runIn[T any](p tab, action chromedp.Action[T]) T {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, pageLimit)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	testutil.Must(p.t, err)
	return result
}

func (p tab) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	runIn(p, chromedp.Steps(steps...))
}

// call returns the result of a JavaScript function.
func call[T any](p tab, function string, args ...any) T {
	p.t.Helper()
	list, err := json.Marshal(append([]any{}, args...))
	testutil.Must(p.t, err)
	return runIn(p, chromedp.Evaluate[T](fmt.Sprintf("(%s)(...%s)", function, list), chromedp.EvalAwaitPromise))
}

// texts returns the text of each visible element that matches a selector.
func (p tab) texts(selector string) []string {
	p.t.Helper()
	return call[[]string](p, `(s) => [...document.querySelectorAll(s)].filter((e) => e.checkVisibility({visibilityProperty: true})).map((e) => e.innerText)`, selector)
}

// find returns the submatches of a pattern in the first such element that has them, or nil.
func (p tab) find(selector, pattern string) []string {
	p.t.Helper()
	for _, text := range p.texts(selector) {
		if found := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(text); found != nil {
			return found
		}
	}
	return nil
}

// await waits for a result of find.
func (p tab) await(selector, pattern string) (found []string) {
	p.t.Helper()
	p.until(fmt.Sprintf("%s shows %q", selector, pattern), func() bool {
		found = p.find(selector, pattern)
		return found != nil
	})
	return found
}

func (p tab) until(what string, is func() bool) {
	p.t.Helper()
	for began := time.Now(); !is(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > pageLimit {
			p.t.Fatalf("waited in vain until %s; the page shows:\n%s", what, p.texts("body"))
		}
	}
}

// lacks fails the test if an element is visible.
func (p tab) lacks(selector string) {
	p.t.Helper()
	if found := p.texts(selector); len(found) > 0 {
		p.t.Errorf("the page shows %s: %q", selector, found)
	}
}

type point struct{ X, Y float64 }

// centre scrolls an element into view, and returns its place in the window.
func (p tab) centre(selector string) point {
	p.t.Helper()
	return call[point](p, `(s) => {
		const e = document.querySelector(s);
		e.scrollIntoView({block: 'nearest'});
		const r = e.getBoundingClientRect();
		return {X: r.x + r.width / 2, Y: r.y + r.height / 2};
	}`, selector)
}

// click clicks an element with the mouse, until that has hit it while it was enabled.
func (p tab) click(selector string) (at point) {
	p.t.Helper()
	p.until("a click hits "+selector, func() bool {
		p.await(selector+":not(:disabled)", "")
		call[bool](p, `(s) => {
			const e = document.querySelector(s);
			e.onclick = () => { window.hit = true; };
			return window.hit = false;
		}`, selector)
		at = p.centre(selector)
		p.do(chromedp.MouseClickXY(at.X, at.Y))
		return call[bool](p, `() => window.hit`)
	})
	return at
}

// inView fails the test unless the window shows all visible elements of a selector, and there is one.
func (p tab) inView(selector string) {
	p.t.Helper()
	outside := call[[]string](p, `(s) => [...document.querySelectorAll(s)].filter((e) => {
		const r = e.getBoundingClientRect();
		return r.top < 0 || r.bottom > innerHeight;
	}).map((e) => e.outerHTML)`, selector)
	if len(outside) > 0 || len(p.texts(selector)) == 0 {
		p.t.Errorf("%s is missing or outside the window of %v: %q", selector, p.screen, outside)
	}
}

//go:embed testdata/barriers.js
var findBarriers string

// look fails the test for what keeps people from using the page. It saves a screenshot if TENURE_SCREENSHOTS names a folder.
func (p tab) look(name string) {
	p.t.Helper()
	if barriers := call[[]string](p, findBarriers); len(barriers) > 0 {
		p.t.Errorf("%s at %v: %q", name, p.screen, barriers)
	}
	folder := os.Getenv("TENURE_SCREENSHOTS")
	if folder == "" {
		return
	}
	shot := chromedp.CaptureScreenshot()
	if p.screen == phone {
		shot = chromedp.FullScreenshot(100)
	}
	testutil.Must(p.t, os.WriteFile(filepath.Join(folder, fmt.Sprintf("%s-%d.png", name, p.screen.width)), runIn(p, shot), 0o644))
}
