package main

import (
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/run"
)

// warnOfInput reports input that is accepted, but probably not meant. It changes nothing, because a name is the identity of a lock.
func (a *app) warnOfInput(cmd *cobra.Command) {
	if cmd.Name() == cobra.ShellCompRequestCmd || cmd.Name() == "help" || cmd.Parent().Name() == "completion" {
		return
	}
	a.warnOfVariables(cmd)
	names := cmd.Flags().Args()
	if dash := cmd.ArgsLenAtDash(); dash >= 0 && cmd.Name() == "run" {
		names = names[:dash]
	}
	for _, name := range names {
		a.warnOfName("the argument", name)
	}
	for _, flag := range []string{"owner", "group", "datacenter", "cassandra-user", "kafka-user", "session-file"} {
		if f := cmd.Flag(flag); f != nil {
			a.warnOfName(a.sources.NameOf(flag), f.Value.String())
		}
	}
}

func (a *app) warnOfName(what, name string) {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if name != strings.TrimSpace(name) || strings.ContainsFunc(name, isUnprintable) {
		a.Notice("warning: %s %.60q has white space at an end, or an unprintable character; it is not corrected", what, name)
	}
}

// warnOfVariables names the variables that look like settings, but have no effect. It shows no value, which may be a password.
func (a *app) warnOfVariables(cmd *cobra.Command) {
	known := append(run.Variables(), a.Cassandra.PasswordVariable(), a.Kafka.PasswordVariable())
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { known = append(known, console.VariableOf(f.Name)) })
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		meant := strings.ReplaceAll(strings.ToUpper(console.TrimText(name)), "-", "_")
		suffix, isOurs := strings.CutPrefix(meant, console.VariableOf(""))
		if !isOurs || console.TrimText(value) == "" || slices.Contains(known, name) {
			continue
		}
		flag := strings.ReplaceAll(strings.ToLower(suffix), "_", "-")
		switch {
		case slices.Contains(known, meant):
			a.Notice("warning: the variable %.60q is ignored; name it %s", name, meant)
		case cmd.Flags().Changed(flag): // As in --session-file "$TENURE_SESSION_FILE".
		case cmd.Flag(flag) != nil:
			a.Notice("warning: the variable %.60q is ignored; pass --%s", name, flag)
		case slices.Contains(cmd.Flags().Args(), value): // As in end-session "$TENURE_SESSION_FILE".
		default:
			a.Notice("warning: the variable %.60q is ignored; only the flags that 'tenure help' lists have variables", name)
		}
	}
}
