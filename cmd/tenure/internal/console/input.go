package console

import (
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// Sources has the flags whose values came from their variables.
type Sources map[string]bool

// NameOf returns the flag or its variable, whichever the user has set.
func (s Sources) NameOf(flag string) string {
	if s[flag] {
		return VariableOf(flag)
	}
	return "--" + flag
}

// VariableOf returns the environment variable of a global flag.
func VariableOf(flag string) string {
	return "TENURE_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// BOM is the byte order mark with which Windows tools start a file. It stays in a value such as "$(cat file)".
const BOM = "\ufeff"

// IsUTF16 reports whether a flag's or variable's value starts with a byte order mark of UTF-16. Such a value cannot be decoded,
// because it has lost its zero bytes.
func IsUTF16(text string) bool {
	return strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff")
}

// TrimText removes surrounding white space, such as the line ending of a file that the value came from.
func TrimText(value string) string { return strings.TrimSpace(strings.TrimPrefix(value, BOM)) }

// Getenv returns a variable's value after TrimText.
func Getenv(name string) string { return TrimText(os.Getenv(name)) }

// AddYesFlag adds --yes, whose value Confirm takes.
func AddYesFlag(f *pflag.FlagSet, yes *bool) {
	f.BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}
