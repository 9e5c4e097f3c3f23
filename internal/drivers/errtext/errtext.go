// Package errtext prepares the text of an error for regular expressions. Such a text can quote a whole record.
package errtext

import "strings"

// endBytes is how much of each end of a text is matched.
const endBytes = 4 << 10

// Ends leaves out the middle of a long text. Wrapping adds to the ends, and the cause usually comes first or last.
func Ends(text string) string {
	if len(text) <= 2*endBytes {
		return text
	}
	return text[:endBytes] + " ... " + text[len(text)-endBytes:]
}

// Unquoted empties the double-quoted parts of a text, which often come from a record, and returns the [Ends] of the rest. It reads
// the whole text, because a cut could fall inside a quoted part.
func Unquoted(text string) string {
	var kept strings.Builder
	for {
		open := strings.IndexByte(text, '"') + 1
		length := quotedLength(text[open:])
		if open == 0 || length < 0 {
			kept.WriteString(text)
			return Ends(kept.String())
		}
		kept.WriteString(text[:open])
		kept.WriteByte('"')
		text = text[open+length+1:]
	}
}

// quotedLength returns the position of the first quote that is not escaped, or -1.
func quotedLength(text string) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			return i
		case '\\':
			i++
		}
	}
	return -1
}
