package tlsfiles

import (
	"bytes"
	"errors"

	"github.com/tenure-go/tenure/internal/drivers/textfile"
)

// The rules that the library and the command state for a file that they cannot parse.
const (
	CARule   = "contain a certificate in PEM"
	PairRule = "be unencrypted PEM, with the key's certificate first"
	Remedy   = "see https://github.com/tenure-go/tenure/blob/main/docs/operations/security.md#convert-certificates-and-keys"
)

const blockStart = "-----BEGIN"

// Decode returns the text of a PEM file, if that passes the check. Its error completes a sentence that starts with the file's name.
//
// A bundle can be several files joined, and the parsers skip a block that they cannot read without an error. So Decode starts
// each block on a line of its own, without a byte order mark, and refuses parts in different encodings.
func (check Check) Decode(content []byte) ([]byte, error) {
	text := textfile.Decode(content)
	text = bytes.ReplaceAll(text, []byte("\ufeff"), []byte("\n"))
	text = bytes.ReplaceAll(text, []byte("-----"+blockStart), []byte("-----\n"+blockStart)) // A part may lack its last newline.

	ascii := bytes.ReplaceAll(content, []byte{0}, nil) // UTF-16 adds a zero to each ASCII character.
	if bytes.Count(ascii, []byte(blockStart)) > bytes.Count(text, []byte(blockStart)) {
		return nil, errors.New("has a PEM block in an unexpected encoding; save all its parts as UTF-8")
	}
	return text, check(text)
}
