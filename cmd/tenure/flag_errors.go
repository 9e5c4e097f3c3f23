package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
)

func badSyntax(name string, f *pflag.Flag, value string) error {
	want := syntaxes[f.Value.Type()]
	return console.BadValue(name, value, want.must, want.example)
}

// unknownFlag matches the messages of pflag that repeat a whole argument. Its groups are the name of a short flag and of a long one.
var unknownFlag = regexp.MustCompile(`^(?:unknown shorthand flag: '.+?' in (-.)|(?:unknown flag|bad flag syntax): ([\w-]+))`)

// checkDashes refuses an argument that starts with a typographic dash, such as U+2013. The parser would not take it for a flag, so an
// error would print it whole, although it may contain a password.
func checkDashes(args []string) error {
	for i, arg := range args {
		if arg == "--" {
			break
		}
		if first, _ := utf8.DecodeRuneInString(arg); first != '-' && unicode.Is(unicode.Dash, first) {
			return fmt.Errorf("argument %d starts with the typographic dash %U: flags must start with '-'; type the dash again", i+1, first)
		}
	}
	return nil
}

// explainFlagError replaces the messages of pflag, whose version 1.0.5 has no error types. Of an unknown flag it keeps only the name,
// because the rest may be a password, as in -pSECRET.
func explainFlagError(cmd *cobra.Command, err error) error {
	if name := unknownFlag.FindStringSubmatch(err.Error()); name != nil {
		return fmt.Errorf("unknown flag: %s", cmp.Or(name[1], name[2]))
	}
	var value, names string
	if _, other := fmt.Sscanf(err.Error(), "invalid argument %q for %q flag", &value, &names); other != nil {
		return err
	}
	_, name, _ := strings.Cut(names, "--") // A shorthand can come first.
	return badSyntax("--"+name, cmd.Flag(name), value)
}

// checkFlags reports each flag of the command that breaks a rule.
func (a *app) checkFlags(cmd *cobra.Command) error {
	var errs []error
	reported := map[string]bool{}
	for _, rule := range a.flagRules() {
		f := cmd.Flag(rule.flag)
		if f == nil || reported[rule.flag] || !rule.appliesTo(a.Backend, cmd.Name()) {
			continue
		}
		if value := textOf(f); value != "" && !rule.allows(value) {
			reported[rule.flag] = true
			example := cmp.Or(rule.example, syntaxes[f.Value.Type()].example)
			errs = append(errs, console.BadValue(a.sources.NameOf(rule.flag), value, rule.must, example))
		}
	}
	return joinUsageErrors(errs)
}

// joinUsageErrors is errors.Join for errors that execute must print together.
func joinUsageErrors(errs []error) error {
	if err := errors.Join(errs...); err != nil {
		return console.WithStatus(console.ExitUsage, err)
	}
	return nil
}
