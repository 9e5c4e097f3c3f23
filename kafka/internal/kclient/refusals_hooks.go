package kclient

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ExplainTo returns hooks that pass the events of the packages ownership and fence on, with their errors explained by [Explain].
func ExplainTo(hooks ownership.Hooks, opts []kgo.Opt) ownership.Hooks {
	return ownership.Hooks{explainer{hooks, opts}}
}

type explainer struct {
	hooks ownership.Hooks
	opts  []kgo.Opt
}

func (x explainer) OnTransition(e ownership.Transition) {
	e.Cause = Explain(e.Cause, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookTransition) { h.OnTransition(e) })
}

func (x explainer) OnClaim(e ownership.ClaimEvent) {
	e.Err = Explain(e.Err, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookClaim) { h.OnClaim(e) })
}

func (x explainer) OnTrouble(e ownership.TroubleEvent) {
	e.Err = Explain(e.Err, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
}

func (x explainer) OnRecovery(e ownership.RecoveryEvent) {
	ownership.Each(x.hooks, func(h ownership.HookRecovery) { h.OnRecovery(e) })
}

func (x explainer) OnRenewal(e ownership.RenewalEvent) {
	e.Err = Explain(e.Err, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookRenewal) { h.OnRenewal(e) })
}

func (x explainer) OnSession(e ownership.SessionEvent) {
	e.Cause = Explain(e.Cause, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookSession) { h.OnSession(e) })
}

func (x explainer) OnUnknown(e ownership.UnknownEvent) {
	e.Err = Explain(e.Err, x.opts)
	ownership.Each(x.hooks, func(h ownership.HookUnknown) { h.OnUnknown(e) })
}

func (x explainer) OnVerdict(e fence.VerdictEvent) {
	e.Err = Explain(e.Err, x.opts)
	ownership.Each(x.hooks, func(h fence.HookVerdict) { h.OnVerdict(e) })
}
