//go:build linux

package upgrade_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestReleasedCommandsAndFlagsRemain(t *testing.T) {
	t.Parallel()
	d := &deployment{T: t}
	d.compareHelp(buildCommands(t, child.PreviousRelease(t)))
}

var (
	// A line of the help that lists a flag has its names, and the kind of its value unless it is a switch.
	flagLine    = regexp.MustCompile(`(?m)^  (-\w, |    )(--[\w-]+)( \w)?`)
	commandList = regexp.MustCompile(`(?s)Available Commands:\n(.*?)\n\n`)
)

// compareHelp compares the help of a command and of its subcommands.
func (d *deployment) compareHelp(both *commands, path ...string) {
	released := d.help(both.released, path)
	current := d.help(both.current, path)
	if len(flagsOf(released)) == 0 {
		d.Fatalf("found no flags in this help:\n%s", released)
	}
	for _, name := range slices.Concat(flagsOf(released), subcommandsOf(released)) {
		if !slices.Contains(flagsOf(current), name) && !slices.Contains(subcommandsOf(current), name) {
			d.Errorf("tenure %s has lost %s", strings.Join(path, " "), name)
		}
	}
	for _, name := range subcommandsOf(released) {
		d.compareHelp(both, append(slices.Clip(path), name)...)
	}
}

func (d *deployment) help(c command, path []string) string {
	out, err := d.tenure(c.with(path...).with("--help")).Output()
	testutil.Must(d, err)
	return string(out)
}

func flagsOf(help string) (flags []string) {
	for _, match := range flagLine.FindAllStringSubmatch(help, -1) {
		short, long := strings.Trim(match[1], ", "), match[2]
		if match[3] != "" {
			long += " VALUE"
		}
		flags = append(flags, long)
		if short != "" {
			flags = append(flags, short+" for "+long)
		}
	}
	return flags
}

func subcommandsOf(help string) (names []string) {
	list := commandList.FindStringSubmatch(help)
	if list == nil {
		return nil
	}
	for line := range strings.Lines(list[1]) {
		names = append(names, strings.Fields(line)[0])
	}
	return names
}
