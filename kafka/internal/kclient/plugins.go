package kclient

import (
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/logkey"
	"github.com/tenure-go/tenure/internal/base/usercode"
)

// Plugins takes the place of the user's kgo hooks in one client. Hooks such as kprom expect one client, whereas Tenure opens
// several, so these rules decide what a hook sees:
//
//  1. It gets OnNewClient when the process's first [Main] client starts, and OnClientClosed when the last one closes. A hook
//     with OnNewClient gets no event outside that time.
//  2. It gets the connections and requests of all clients.
//  3. It gets only the user's records. kgo's own events are dropped, and the Worker and the Writer report those records.
type Plugins struct {
	main    bool
	hooks   []kgo.Hook
	closed  sync.Once
	warned  sync.Once
	brokers sync.Map // Broker id to kgo.BrokerMetadata.
}

// Main returns the option for a client that lives as long as an Ownership, an Observer or a Worker.
func Main() kgo.Opt { return mainOption{kgo.WithHooks()} }

type mainOption struct{ kgo.Opt }

// endOfPlugins follows the user's hooks.
type endOfPlugins struct{}

func (endOfPlugins) OnNewClient(*kgo.Client) {}

// withPlugins returns the options of a client whose first hook is a Plugins.
func withPlugins(users, ours []kgo.Opt) []kgo.Opt {
	main := hasOption[mainOption](ours)
	return slices.Concat([]kgo.Opt{kgo.WithHooks(&Plugins{main: main})}, users, []kgo.Opt{kgo.WithHooks(endOfPlugins{})}, ours)
}

// PluginsOf returns the Plugins of a client that this package has created.
func PluginsOf(cl *kgo.Client) *Plugins {
	return cl.OptValue(kgo.WithHooks).([]kgo.Hook)[0].(*Plugins)
}

// OnNewClient removes the user's hooks from the client's own slice before kgo calls them. No option can remove a hook.
func (p *Plugins) OnNewClient(cl *kgo.Client) {
	all := cl.OptValue(kgo.WithHooks).([]kgo.Hook)
	users := all[1:slices.Index(all, kgo.Hook(endOfPlugins{}))]
	p.hooks = slices.Clone(users)
	clear(users)
	for _, hook := range p.hooks {
		switch {
		case !isShared(hook):
			p.warn(hook, call(hook, func(h kgo.HookNewClient) { h.OnNewClient(cl) }))
		case p.main:
			shared.start(hook, cl)
		}
	}
}

// OnClientClosed applies rule 1.
func (p *Plugins) OnClientClosed(cl *kgo.Client) {
	p.closed.Do(func() {
		for _, hook := range p.hooks {
			switch {
			case !isShared(hook):
				p.warn(hook, call(hook, func(h kgo.HookClientClosed) { h.OnClientClosed(cl) }))
			case p.main:
				p.warn(hook, shared.stop(hook))
			}
		}
	})
}

// isShared reports whether rule 1 applies. A hook that cannot be a map key sees the start and the end of every client.
func isShared(hook kgo.Hook) bool {
	_, starts := hook.(kgo.HookNewClient)
	return starts && reflect.ValueOf(hook).Comparable()
}

// call sends an event to a hook if it implements H, and returns its panic.
func call[H kgo.Hook](hook kgo.Hook, event func(H)) error {
	h, ok := hook.(H)
	if !ok {
		return nil
	}
	return usercode.Recover(func() error {
		event(h)
		return nil
	})
}

func (p *Plugins) warn(hook kgo.Hook, err error) {
	if err != nil {
		p.warned.Do(func() { logPanic(hook, err) })
	}
}

func logPanic(hook kgo.Hook, err error) {
	slog.Warn(fmt.Sprintf("the kgo hook %T misses events; check that no other client registers the same metrics", hook), logkey.Error, err.Error())
}

// Hooks returns the user's hooks that implement H. It is for hooks that may change a record, whose panic must fail the caller.
func Hooks[H kgo.Hook](p *Plugins) (hooks []H) {
	for _, hook := range p.hooks {
		if h, ok := hook.(H); ok {
			hooks = append(hooks, h)
		}
	}
	return hooks
}

// Notify sends an event to the user's hooks that implement H. It logs the first panic.
func Notify[H kgo.Hook](p *Plugins, event func(H)) {
	for _, hook := range p.hooks {
		if !isShared(hook) {
			p.warn(hook, call(hook, event))
		} else if use := shared.useOf(hook); use != nil {
			use.warn(hook, call(hook, event))
		}
	}
}

// Broker returns the metadata of a broker to which the client has connected.
func (p *Plugins) Broker(id int32) kgo.BrokerMetadata {
	if broker, ok := p.brokers.Load(id); ok {
		return broker.(kgo.BrokerMetadata)
	}
	return kgo.BrokerMetadata{NodeID: id}
}

// The remaining methods apply rule 2.

func (p *Plugins) OnBrokerConnect(broker kgo.BrokerMetadata, took time.Duration, conn net.Conn, err error) {
	p.brokers.Store(broker.NodeID, broker)
	Notify(p, func(h kgo.HookBrokerConnect) { h.OnBrokerConnect(broker, took, dialedConn(conn), err) })
}

func (p *Plugins) OnBrokerDisconnect(broker kgo.BrokerMetadata, conn net.Conn) {
	Notify(p, func(h kgo.HookBrokerDisconnect) { h.OnBrokerDisconnect(broker, dialedConn(conn)) })
}

func (p *Plugins) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, bytes int, waited, took time.Duration, err error) {
	Notify(p, func(h kgo.HookBrokerWrite) { h.OnBrokerWrite(broker, key, bytes, waited, took, err) })
}

func (p *Plugins) OnBrokerRead(broker kgo.BrokerMetadata, key int16, bytes int, waited, took time.Duration, err error) {
	Notify(p, func(h kgo.HookBrokerRead) { h.OnBrokerRead(broker, key, bytes, waited, took, err) })
}

func (p *Plugins) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	Notify(p, func(h kgo.HookBrokerE2E) { h.OnBrokerE2E(broker, key, request) })
}

func (p *Plugins) OnBrokerThrottle(broker kgo.BrokerMetadata, interval time.Duration, afterResponse bool) {
	Notify(p, func(h kgo.HookBrokerThrottle) { h.OnBrokerThrottle(broker, interval, afterResponse) })
}

func (p *Plugins) OnGroupManageError(err error) {
	Notify(p, func(h kgo.HookGroupManageError) { h.OnGroupManageError(err) })
}
