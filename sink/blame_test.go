package sink_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/sink"
)

// unreachable is a value whose encoding needs a service that is down.
type unreachable struct{}

func (unreachable) MarshalCQL(gocql.TypeInfo) ([]byte, error) {
	return nil, &url.Error{Op: "Post", Err: io.EOF}
}

func TestOutagesInApplyAreNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		_, missingFile := os.Open(w.t.TempDir() + "/schema.avsc")
		errs := []error{
			fmt.Errorf("registry: %w", &url.Error{Op: "Get", Err: errors.New("tls: bad certificate")}), &net.DNSError{IsNotFound: true}, missingFile,
			errors.Join(io.EOF, syscall.ECONNRESET), os.ErrDeadlineExceeded, fmt.Errorf("lookup: %w", errors.New("rpc error: code = Unavailable desc = down")),
			w.db.Query("SELECT * FROM app.ledger WHERE amount = 1").Exec(), w.db.Query("SELECT * FROM app.ledger WHERE place = ?", 1.5).Exec(), nil,
		}
		var calls atomic.Int32
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errs[calls.Add(1)-1] }), w.neverReject)
		w.settled()
	})
}

func TestOutagesOfOtherDatabasesAreNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		errs := []error{
			errors.New("FATAL: terminating connection due to administrator command (SQLSTATE 57P01)"),
			errors.New("Error 1040 (08004): Too many connections"),
			errors.New("sql: database is closed"),
			errors.New("LOADING Redis is loading the dataset in memory"),
			nil,
		}
		var calls atomic.Int32
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errs[calls.Add(1)-1] }), w.neverReject)
		w.settled()
	})
}

func TestClosedConnectionInApplyIsNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		errs := []error{
			io.EOF, io.EOF, io.EOF, fmt.Errorf("lookup: %w", io.ErrUnexpectedEOF), errors.New("unable to read frame body: read 1/9 bytes: unexpected EOF"),
			w.db.Query("SELECT * FROM app.ledger WHERE place = ?", 1, 2).Exec(), nil,
		}
		var calls atomic.Int32
		w.pay(3)
		w.send(&kgo.Record{Topic: topic, Key: []byte("a0"), Value: []byte("poison")})
		w.pay(3)
		w.run("a", w.poisoned(func(*kgo.Record) ([]cassandra.Statement, error) { return nil, errs[calls.Add(1)-1] }), w.neverReject)
		w.settled()
	})
}

func TestParseErrorsAreRejected(t *testing.T) {
	layouts(t, func(w *world) {
		_, badURL := url.ParseRequestURI("no URL")
		_, noScheme := http.Get("no-scheme/hook")
		_, _, badNetwork := net.ParseCIDR("x")
		errs := []error{fmt.Errorf("%w: %w", sink.ErrBadRecord, io.EOF), noScheme, json.NewDecoder(strings.NewReader("{")).Decode(new(int)), badURL, badNetwork}
		w.rejectsEach(len(errs), w.poisoned(func(r *kgo.Record) ([]cassandra.Statement, error) { return nil, errs[len(r.Headers)] }))
	})
}

// blocksWith checks that a process reports the cause repeatedly and rejects nothing.
func (w *world) blocksWith(cause string, load sink.Load, change ...func(*sink.Config)) {
	x := w.run("a", load, append(change, w.neverReject)...)
	w.until("it reports "+cause, func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		return strings.Count(fmt.Sprint(x.trouble), cause) > 3
	})
	x.end()
}

func TestMistakesInTheProgramAreNotRejected(t *testing.T) {
	layouts(t, func(w *world) {
		w.pay(3)
		for cause, values := range map[string][]any{
			"bind a Go type": {"x", 1.5}, "3 markers and got 2": {"x"}, "NamedValue": {"x", gocql.NamedValue("amount", 1)}, "Post": {"x", unreachable{}},
		} {
			w.blocksWith(cause, func(context.Context, *sink.State) (sink.Apply, error) {
				return func(r *kgo.Record) ([]cassandra.Statement, error) {
					return []cassandra.Statement{cassandra.CQL(insertEntry, append([]any{w.place(r)}, values...)...)}, nil
				}, nil
			})
		}
		for cause, key := range map[string][]any{"into varchar": {fmt.Sprint}, "1 value": {"a", "b"}, "Post": {unreachable{}}} {
			if w.keyed {
				w.blocksWith(cause, w.load, func(cfg *sink.Config) { cfg.Key = func(*kgo.Record) []any { return key } })
			}
		}
		if w.keyed {
			w.blocksWith("temporary", w.load, func(cfg *sink.Config) { cfg.Key = func(*kgo.Record) []any { panic(sink.ErrRetry) } })
		}
		w.start("fixed")
		w.settled()
	})
}
