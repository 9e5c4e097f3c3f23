package blame

import (
	"errors"
	"regexp"
	"strings"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// classifyCopy handles a COPY that pgx has aborted, because it cannot encode a value or the source of the rows has failed. pgx sends
// the text of that error to the server, and returns only the server's answer. So even the marks must be found by their texts.
func classifyCopy(tree []error) (_ Cause, found bool) {
	for _, err := range tree {
		if text, found := sqlcode.CopyFailure(err); found {
			return classifyCopyFailure(errors.New(text)), true
		}
	}
	return Outage, false
}

func classifyCopyFailure(err error) Cause {
	switch text := unquotedText(err); {
	case badRecordText.MatchString(text):
		return Marked
	case strings.Contains(text, ErrRetry.Error()), wrongValueCountText.MatchString(text):
		return Outage
	case unparsedStringText.MatchString(text):
		return Record
	}
	return classify(err, nil)
}

var (
	badRecordText       = regexp.MustCompile(`(?m)(^|: )` + ErrBadRecord.Error() + `($|: )`)
	wrongValueCountText = regexp.MustCompile(`^expected \d+ values, got \d+ values$`)
	// unparsedStringText matches a string that is no value of its column's type. For a statement the server parses it, but for a COPY
	// pgx does, and reports a failure like a wrong Go type.
	unparsedStringText = regexp.MustCompile(`^unable to encode (""|\(\*string\)\(\w+\)) into binary format for \w+ \(OID \d+\): cannot find encode plan$`)
)
