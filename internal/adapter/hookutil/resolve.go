// Package hookutil has the rules for hooks that all backends and fences share.
package hookutil

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"github.com/tenure-go/tenure/internal/base/logkey"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Resolve returns the hooks that a constructor uses for a Hooks field. For nil, they log warnings to slog.Default().
// Otherwise Resolve logs and drops each value that implements no hook interface. A second call on the result changes
// nothing and logs nothing.
func Resolve(hooks ownership.Hooks) ownership.Hooks {
	if hooks == nil {
		log := slog.New(defaultWarnings{})
		return ownership.Hooks{ownership.NewLogHook(log), fence.NewLogHook(log)}
	}
	usable := make(ownership.Hooks, 0, len(hooks))
	for i, hook := range hooks {
		if implementsHook(reflect.TypeOf(hook)) {
			usable = append(usable, hook)
			continue
		}
		err := ownership.Invalid(fmt.Sprintf("Hooks[%d]", i), fmt.Sprintf("a %T", hook), "must implement a hook interface", remedy(hook))
		slog.Warn("a hook is ignored", logkey.Error, err.Error())
	}
	return slices.Clip(usable)
}

func remedy(hook ownership.Hook) string {
	if hook != nil && implementsHook(reflect.PointerTo(reflect.TypeOf(hook))) {
		return "pass a pointer to it"
	}
	return "pass a value with a method such as OnTrouble(ownership.TroubleEvent)"
}

func implementsHook(t reflect.Type) bool {
	return t != nil && slices.ContainsFunc(interfaces, t.Implements)
}

var interfaces = []reflect.Type{
	reflect.TypeFor[ownership.HookTransition](),
	reflect.TypeFor[ownership.HookClaim](),
	reflect.TypeFor[ownership.HookTrouble](),
	reflect.TypeFor[ownership.HookRecovery](),
	reflect.TypeFor[ownership.HookRenewal](),
	reflect.TypeFor[ownership.HookSession](),
	reflect.TypeFor[ownership.HookUnknown](),
	reflect.TypeFor[ownership.HookRestore](),
	reflect.TypeFor[ownership.HookStateSize](),
	reflect.TypeFor[ownership.HookLag](),
	reflect.TypeFor[ownership.HookGroupLag](),
	reflect.TypeFor[fence.HookVerdict](),
}

// Register adds a hook interface of a package that this one cannot import. Call it from an init function.
func Register[Interface any]() {
	interfaces = append(interfaces, reflect.TypeFor[Interface]())
}
