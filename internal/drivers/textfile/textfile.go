// Package textfile decodes the certificates, keys, passwords and tokens that users save with an editor or a shell.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a leading byte order mark, and converts the text to UTF-8 if that is a mark of UTF-16. Content without a mark
// stays unchanged, even if it is not UTF-8.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // It replaces invalid UTF-16, and does not fail.
	return text
}
