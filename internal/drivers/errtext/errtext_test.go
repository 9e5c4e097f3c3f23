package errtext

import (
	"strings"
	"testing"
)

func TestUnquoted(t *testing.T) {
	long := strings.Repeat("x", 3*endBytes)
	for text, want := range map[string]string{
		``:                   ``,
		`a "b" c "d"`:        `a "" c ""`,
		`a "b\"c\\" d`:       `a "" d`,
		`a "b" c "d`:         `a "" c "d`,
		`a "b\`:              `a "b\`,
		`a "` + long + `" b`: `a "" b`,
		long[:2*endBytes]:    long[:2*endBytes],
		"a" + long + "b":     "a" + long[:endBytes-1] + " ... " + long[:endBytes-1] + "b",
	} {
		if got := Unquoted(text); got != want {
			t.Errorf("%.40q: got %.40q (%d bytes), want %.40q (%d bytes)", text, got, len(got), want, len(want))
		}
	}
}
