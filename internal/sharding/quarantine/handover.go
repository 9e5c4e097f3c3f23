package quarantine

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Preview is the evidence as it was read during a handover, off its critical path. It applies rule 6.
type Preview struct {
	guard  *Guard
	newest map[int]evidence // Nil if the read has failed.
}

// handover lets the first Admit of one tenure return at once.
type handover struct {
	token    ownership.Token
	evidence evidence
}

// Preview reads the evidence. The owners of the shards may still run them.
func (g *Guard) Preview(ctx context.Context) Preview {
	hints, err := g.read(ctx)
	if err != nil {
		return Preview{}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return Preview{guard: g, newest: g.newest(hints)}
}

// HandedOver records that this process has claimed a shard which its last owner had released. Never call it after a takeover:
// a shard that crashes each owner at once would leave no evidence.
func (p Preview) HandedOver(shard int, token ownership.Token) {
	v := p.newest[shard]
	if p.newest == nil || !v.isOrdinary() {
		return
	}
	v.Crashes = 0 // The release shows that the owner has not crashed.
	p.guard.mu.Lock()
	defer p.guard.mu.Unlock()
	p.guard.handovers[shard] = handover{token: token, evidence: v}
}

// isOrdinary reports whether a live owner's hint is that of a shard without crashes. A shard that started recently shows one. A
// candidate that waits can show an immunity or an excuse; see Guard.afterCrash.
func (v evidence) isOrdinary() bool { return v.Crashes == 0 || v.Crashes == 1 && !v.Excused }

// admitHandedOver reports whether it has admitted the shard. The hint is then written in the background.
func (g *Guard) admitHandedOver(shard int, token ownership.Token) bool {
	g.mu.Lock()
	h, found := g.handovers[shard]
	delete(g.handovers, shard)
	g.mu.Unlock()
	if !found || h.token != token {
		return false
	}
	g.update(shard, func(e *entry, now time.Time) {
		g.inherit(e, h.evidence, now)
		g.admit(e, now)
	})
	return true
}
