package kafka

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/health"
)

// The manual's Deployment, with the defaults of Kubernetes.
const (
	podReplicas    = 2
	podSurge       = 1
	podProbePeriod = 10 * time.Second
)

// A podTemplate is one release of a service.
type podTemplate struct {
	// run returns when ctx has ended and the program has shut down, or if the program cannot start.
	run func(ctx context.Context, cfg Config, opts []kgo.Opt) error
	// unprobed is a program without Tenure, which is ready as soon as it runs.
	unprobed bool
}

type pod struct {
	template  *podTemplate
	readiness health.Readiness
	link      kafkatest.Link
	terminate func()
	wasReady  bool
}

func (p *pod) ready() bool {
	response := httptest.NewRecorder()
	p.readiness.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	return p.template.unprobed || response.Code == http.StatusOK
}

// deployment models the controller of a Deployment with maxUnavailable 0. As in Kubernetes, a terminating pod does not count.
type deployment struct {
	w       *world
	pods    []*pod
	created int
	running sync.WaitGroup
	tick    func() // Runs once per probe period.

	mu  sync.Mutex
	log []string
}

func (w *world) deploy(template *podTemplate) *deployment {
	w.T.Helper()
	d := &deployment{w: w, tick: func() {}}
	w.T.Cleanup(func() {
		d.scaleToZero()
		if w.T.Failed() {
			w.T.Log(strings.Join(d.log, "\n"))
		}
	})
	d.rollOut(template)
	return d
}

func (d *deployment) OnTrouble(e ownership.TroubleEvent) { d.note(string(e.Kind), e.Err) }

func (d *deployment) note(kind string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if line := kind + ": " + err.Error(); !slices.Contains(d.log, line) {
		d.log = append(d.log, line)
	}
}

func (d *deployment) logged(kind, text string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.log, func(line string) bool { return strings.HasPrefix(line, kind) && strings.Contains(line, text) })
}

// wantWait checks the reason of the waits since the last call. An empty reason means that no pod has waited.
func (d *deployment) wantWait(reason string) {
	d.w.T.Helper()
	if d.logged("waiting", reason) != (reason != "") || d.logged("outage", "") || d.logged("exit", "") {
		d.w.T.Fatalf("want the wait %q, and no failure", reason)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.log = nil
}

func (d *deployment) create(template *podTemplate) *pod {
	ctx, cancel := context.WithCancel(context.Background())
	p := &pod{template: template, terminate: cancel}
	d.pods = append(d.pods, p)
	d.created++
	cfg := d.w.cfg
	cfg.Owner = fmt.Sprint("pod-", d.created)
	cfg.Hooks = ownership.Hooks{&p.readiness, d}
	d.running.Go(func() {
		if err := template.run(ctx, cfg, d.w.Opts(p.link.Dialer(d.w.Dial))); err != nil {
			d.note("exit", err)
		}
	})
	return p
}

func (d *deployment) remove(p *pod) {
	p.terminate()
	d.pods = slices.DeleteFunc(d.pods, func(other *pod) bool { return other == p })
}

func (d *deployment) scaleToZero() {
	for len(d.pods) > 0 {
		d.remove(d.pods[0])
	}
	d.running.Wait()
}

func (d *deployment) count(template *podTemplate) (pods int) {
	for _, p := range d.pods {
		if p.template == template {
			pods++
		}
	}
	return pods
}

// step creates pods, probes all after one period, and removes the old ones that are not needed.
func (d *deployment) step(template *podTemplate) (complete bool) {
	for d.count(template) < podReplicas && len(d.pods) < podReplicas+podSurge {
		d.create(template)
	}
	d.tick()
	time.Sleep(podProbePeriod)
	available := 0
	for _, p := range d.pods {
		if p.ready() {
			p.wasReady = true
			available++
		} else if p.wasReady {
			d.w.T.Errorf("a pod has become unavailable: %v", p.readiness.Check(context.Background()))
		}
	}
	for _, p := range slices.Clone(d.pods) {
		switch {
		case p.template == template:
		case !p.wasReady:
			d.remove(p)
		case available > podReplicas:
			d.remove(p)
			available--
		}
	}
	return available == podReplicas && d.count(template) == len(d.pods)
}

func (d *deployment) finishes(template *podTemplate) bool {
	for range 3 * podReplicas {
		if d.step(template) {
			return true
		}
	}
	return false
}

func (d *deployment) rollOut(template *podTemplate) {
	d.w.T.Helper()
	if !d.finishes(template) {
		d.w.T.Fatal("the rollout does not finish")
	}
}

// wantStall checks that a release replaces no pod, and logs why.
func (d *deployment) wantStall(template *podTemplate, reason string) {
	d.w.T.Helper()
	if d.finishes(template) || d.count(template) != podSurge {
		d.w.T.Fatal("the release has replaced a pod")
	}
	if !d.logged("", reason) {
		d.w.T.Errorf("no pod has logged %q", reason)
	}
}
