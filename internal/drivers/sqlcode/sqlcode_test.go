package sqlcode

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

type postgresError struct{ state, text string }

func (e *postgresError) Error() string    { return e.text }
func (e *postgresError) SQLState() string { return e.state }

type MySQLError struct{ text string }

func (e *MySQLError) Error() string { return e.text }

type httpError struct{}

func (httpError) Error() string { return "unavailable" }
func (httpError) Code() int     { return sqliteBusy }

func TestCodes(t *testing.T) {
	duplicate := &MySQLError{"Error 1062 (23000): Duplicate entry 'a: Error 1213: b'"}
	for _, c := range []struct {
		err      error
		want     code
		conflict bool
	}{
		{nil, code{}, false},
		{httpError{}, code{}, false},
		{errors.Join(io.EOF, &postgresError{"40001", ""}), code{state: "40001"}, true},
		{&postgresError{"40003", ""}, code{state: "40003"}, false},
		{&postgresError{"22P02", "invalid input: database is locked"}, code{state: "22P02"}, false},
		{&MySQLError{"Error 1205: Lock wait timeout exceeded"}, code{mysql: 1205}, true},
		{fmt.Errorf("key: Error 1213: %w", duplicate), code{state: "23000", mysql: 1062}, false},
		{errors.New("saving: Error 1213 (40001): Deadlock found"), code{state: "40001", mysql: 1213}, true},
		{errors.New("saving: database is locked"), code{sqlite: sqliteBusy}, true},
	} {
		got := code{State(c.err), MySQL(c.err), SQLite(c.err)}
		if got != c.want || Conflict(c.err) != c.conflict {
			t.Errorf("%v: got %+v and conflict %t, want %+v and %t", c.err, got, Conflict(c.err), c.want, c.conflict)
		}
	}
}
