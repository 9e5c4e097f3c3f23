package main

import (
	"os"
	"slices"
	"strings"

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
		a.warnOfCommand(names[dash:])
		names = names[:dash]
	}
	for _, name := range names {
		a.warnOfText("the argument", name)
	}
	for _, flag := range []string{"owner", "group", "datacenter", "cassandra-user", "kafka-user", "session-file"} {
		if f := cmd.Flag(flag); f != nil {
			a.warnOfText(a.sources.NameOf(flag), f.Value.String())
		}
	}
}

func (a *app) warnOfText(what, text string) {
	if cause := console.Oddity(text); cause != "" {
		a.Notice("warning: %s %.60q %s; it is not corrected", what, text, cause)
	}
}

// warnOfCommand finds the line ending of a script or crontab from Windows. The arguments are otherwise the command's business.
func (a *app) warnOfCommand(command []string) {
	if n := len(command); n > 0 && len(command[n-1]) > 1 && strings.HasSuffix(command[n-1], "\r") {
		a.Notice("warning: the command line ends in a carriage return; if its file has Windows line endings, convert it with dos2unix")
	}
}

// warnOfDashes explains arguments that were refused, such as a command with a line ending. It quotes none, because one may be a password.
func (a *app) warnOfDashes(args []string) {
	for i, arg := range args {
		if arg == "--" {
			return
		}
		name, _, _ := strings.Cut(arg, "=")
		if cause := console.Oddity(name); cause != "" {
			a.Notice("argument %d %s", i+1, cause)
		}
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
