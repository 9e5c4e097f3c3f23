package testutil

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Editors has the ways in which editors and shells save a text.
var Editors = map[string]func(text string) string{
	"plain":                   func(text string) string { return text },
	"BOM":                     func(text string) string { return bom + text },
	"CRLF":                    withCRLF,
	"BOM and CRLF":            func(text string) string { return bom + withCRLF(text) },
	"BOM and no last newline": func(text string) string { return bom + strings.TrimSuffix(text, "\n") },
	"UTF-16LE":                func(text string) string { return inUTF16(binary.LittleEndian, bom+withCRLF(text)) },
	"UTF-16BE":                func(text string) string { return inUTF16(binary.BigEndian, bom+withCRLF(text)) },
}

const bom = "\ufeff"

func withCRLF(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

func inUTF16(order binary.AppendByteOrder, text string) string {
	var content []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		content = order.AppendUint16(content, unit)
	}
	return string(content)
}
