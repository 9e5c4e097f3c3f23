package cqlcheck

import (
	"regexp"
	"slices"
	"strings"
)

type tokenKind uint8

const (
	endToken      tokenKind = iota
	wordToken               // a keyword or unquoted identifier, in lower case
	quotedToken             // a quoted identifier, without its quotes
	constantToken           // a string, number, blob, UUID or duration
	symbolToken
)

type token struct {
	kind       tokenKind
	text       string
	start, end int // offsets in the text without comments
}

func (t token) isName() bool { return t.kind == wordToken || t.kind == quotedToken }

// is reports whether t is one of the given keywords or symbols.
func (t token) is(texts ...string) bool {
	return (t.kind == wordToken || t.kind == symbolToken) && slices.Contains(texts, t.text)
}

// punctuatedConstant matches the constants that contain symbols: UUIDs and ISO 8601 durations.
var punctuatedConstant = regexp.MustCompile(`^(?i)([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|P\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)`)

// punctuatedLength returns the length of the punctuatedConstant that s starts with, or 0.
func punctuatedLength(s string) int {
	if len(s) <= 8 || s[8] != '-' { // Both forms have a hyphen there, and the expression is too slow for every token.
		return 0
	}
	return len(punctuatedConstant.FindString(s[:min(len(s), 36)]))
}

// lex splits cql into tokens, ending with an endToken. It also returns the text with each comment replaced by a space.
// Callers send that text, so the server cannot disagree about where a comment ends.
func lex(cql string) (tokens []token, text string, err error) {
	var out strings.Builder
	out.Grow(len(cql))
	for rest := cql; rest != ""; {
		if n := commentLength(rest); n > 0 {
			out.WriteByte(' ')
			rest = rest[n:]
			continue
		}
		t, n := nextToken(rest)
		if n == 0 {
			return nil, "", Invalid(cql, "must close every quote and comment", "")
		}
		if strings.IndexByte(" \t\r\n", rest[0]) < 0 {
			t.start, t.end = out.Len(), out.Len()+n
			tokens = append(tokens, t)
		}
		out.WriteString(rest[:n])
		rest = rest[n:]
	}
	return append(tokens, token{start: out.Len(), end: out.Len()}), out.String(), nil
}

// commentLength returns the length of the complete comment that s starts with, or 0.
func commentLength(s string) int {
	switch {
	case strings.HasPrefix(s, "--"), strings.HasPrefix(s, "//"):
		return prefixLength(s, func(r rune) bool { return r != '\r' && r != '\n' })
	case strings.HasPrefix(s, "/*"):
		return delimitedLength(s, "*/")
	}
	return 0
}

// nextToken returns the token that s starts with and its length. The length is 0 for an unclosed quote or comment.
func nextToken(s string) (token, int) {
	if n := punctuatedLength(s); n > 0 {
		return token{kind: constantToken}, n
	}
	switch c := s[0]; {
	case strings.HasPrefix(s, "/*"):
		return token{}, 0
	case strings.HasPrefix(s, "$$"):
		return token{kind: constantToken}, delimitedLength(s, "$$")
	case c == '\'':
		return token{kind: constantToken}, quotedLength(s)
	case c == '"':
		n := quotedLength(s)
		return token{kind: quotedToken, text: strings.ReplaceAll(s[1:max(n-1, 1)], `""`, `"`)}, n
	case c >= '0' && c <= '9':
		return token{kind: constantToken}, prefixLength(s, func(r rune) bool { return isWordRune(r) || r == '.' || r == 'µ' })
	case isWordRune(rune(c)):
		n := prefixLength(s, isWordRune)
		return token{kind: wordToken, text: strings.ToLower(s[:n])}, n
	case len(s) > 1 && s[1] == '=' && strings.IndexByte("<>!+-", c) >= 0:
		return token{kind: symbolToken, text: s[:2]}, 2
	}
	return token{kind: symbolToken, text: s[:1]}, 1
}

func isWordRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_'
}

func prefixLength(s string, in func(rune) bool) int { return len(s) - len(strings.TrimLeftFunc(s, in)) }

// delimitedLength measures a text between two-byte delimiters. It returns 0 if the closing one is missing.
func delimitedLength(s, closing string) int {
	if i := strings.Index(s[2:], closing); i >= 0 {
		return i + 4
	}
	return 0
}

// quotedLength measures a quoted text, in which a doubled quote is an escape. It returns 0 if the quote is not closed.
func quotedLength(s string) int {
	for i := 1; i < len(s); i++ {
		if s[i] != s[0] {
			continue
		}
		if i++; i == len(s) || s[i] != s[0] {
			return i
		}
	}
	return 0
}
