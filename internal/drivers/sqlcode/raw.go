package sqlcode

import (
	"errors"
	"reflect"
	"strings"
)

// ErrRawRefused marks a wrong call of sqlfence.Raw. That is a mistake in the program, so it must reject no record.
var ErrRawRefused = errors.New("sqlfence.Raw cannot lend the connection")

// CopyFailure returns the text of the error for which pgx has aborted a COPY, if err is PostgreSQL's answer to that. It does not
// unwrap err. The answer has the code of a cancelled statement and a translated message, so only the server's routine identifies it.
func CopyFailure(err error) (text string, found bool) {
	const queryCanceled = "57014"
	value := reflect.Indirect(reflect.ValueOf(err))
	if codeOf(err).state != queryCanceled || value.Kind() != reflect.Struct || value.FieldByName("Routine").String() != "CopyGetData" {
		return "", false
	}
	_, text, found = strings.Cut(value.FieldByName("Message").String(), ": ")
	return text, found
}
