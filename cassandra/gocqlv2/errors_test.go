package gocqlv2

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestSentinelsMatchBothDrivers(t *testing.T) {
	for _, pair := range sentinels {
		cause := fmt.Errorf("reading: %w", pair.gocql)
		err := Error(cause)
		if !errors.Is(err, pair.gocql) || err.Error() != cause.Error() || Error(err) != err || pair.gocql.Error()[:5] != pair.v2.Error()[:5] {
			t.Errorf("%v has become %v", cause, err)
		}
		for _, other := range sentinels {
			if errors.Is(err, other.v2) != (other == pair) {
				t.Errorf("%v is wrong about %v", err, other.v2)
			}
		}
	}
	for _, err := range []error{nil, context.Canceled, v2.ErrNotFound} {
		if Error(err) != err {
			t.Errorf("%v has changed", err)
		}
	}
}

func TestScanErrors(t *testing.T) {
	f := newFixture(t)
	if err := f.get(t, "note", nil); err != v2.ErrNotFound {
		t.Errorf("no row: %v", err)
	}
	wantError(t, Scan(nil), ownership.ErrInvalid, "query is nil")

	// A sink looks for gocql's types.
	testutil.Must(t, f.write(t, f.set("note", "a")))
	if err := f.get(t, "note", new(float64)); !hasType[v2.UnmarshalError](err) || !hasType[gocql.UnmarshalError](err) {
		t.Errorf("wrong destination: %v", err)
	}
	err := f.session.Query("SELECT note FROM app.plain WHERE id = ?", Value(1.5)).Exec()
	if !hasType[v2.MarshalError](err) || !hasType[gocql.MarshalError](err) {
		t.Errorf("wrong argument: %v", err)
	}
	if !hasType[v2.MarshalError](Error(newCodecError[gocql.MarshalError]("a"))) || !hasType[v2.UnmarshalError](Error(newCodecError[gocql.UnmarshalError]("a"))) {
		t.Error("the errors of gocql's codec are not converted")
	}
}

// exported describes an error of the server by all that a program can read.
func exported(err v2.RequestError) string {
	text := fmt.Sprintf("%T %d %q", err, err.Code(), err.Message())
	for field, value := range reflect.Indirect(reflect.ValueOf(err)).Fields() {
		if field.IsExported() {
			text += fmt.Sprintf(" %s=%v", field.Name, value)
		}
	}
	return text
}

func TestRequestErrorsEqualThoseOfDriverV2(t *testing.T) {
	f := newFixture(t)
	cluster := configFor(f.fake)
	cluster.ProtoVersion = protocolVersion
	plain, err := cluster.CreateSession()
	testutil.Must(t, err)
	defer plain.Close()
	const query = "SELECT id FROM app.plain"
	for _, code := range []cqlfake.Code{
		cqlfake.CodeServer, cqlfake.CodeBadCredentials, cqlfake.CodeUnavailable, cqlfake.CodeOverloaded, cqlfake.CodeBootstrapping,
		cqlfake.CodeTruncate, cqlfake.CodeWriteTimeout, cqlfake.CodeReadTimeout, cqlfake.CodeReadFailure, cqlfake.CodeFunction,
		cqlfake.CodeWriteFailure, cqlfake.CodeSyntax, cqlfake.CodeUnauthorized, cqlfake.CodeInvalid, cqlfake.CodeConfig, cqlfake.CodeAlreadyExists,
	} {
		f.fake.Inject(cqlfake.Fault{Table: "plain", Times: 2, Err: &cqlfake.Error{
			Code: code, Message: "injected", Required: 3, Alive: 2, Received: 1, Failures: 4, DataPresent: true, Keyspace: "app", Table: "plain",
		}})
		want, _ := errors.AsType[v2.RequestError](plain.Query(query).Exec())
		converted := Error(errors.Join(context.Canceled, fmt.Errorf("reading: %w", f.session.Query(query).Exec())))
		got, ok := errors.AsType[v2.RequestError](converted)
		if !ok || got.Code() != int(code) || len(requestErrors(converted)) == 0 {
			t.Fatalf("code %#x: %v", code, converted)
		}
		if hasType[*v2.RequestErrUnavailable](converted) != (code == cqlfake.CodeUnavailable) {
			t.Errorf("code %#x is wrong about RequestErrUnavailable", code)
		}
		if reflect.TypeOf(want).Kind() != reflect.Pointer { // the driver exports no type for this code
			continue
		}
		target := reflect.New(reflect.TypeOf(want))
		if !errors.As(converted, target.Interface()) {
			t.Fatalf("%v is no %T", converted, want)
		}
		if got := exported(target.Elem().Interface().(v2.RequestError)); got != exported(want) {
			t.Errorf("got %s, want %s", got, exported(want))
		}
	}
}

func TestSettleTakesAConvertedError(t *testing.T) {
	// On a busy machine, the deadline can pass before the server's first error has arrived.
	for timeout := 500 * time.Millisecond; timeout < time.Minute; timeout *= 4 {
		f := newFixture(t)
		testutil.Must(t, f.write(t, f.set("amount", 1)))
		f.fake.Inject(cqlfake.Fault{Table: "ledger", Times: -1, Answer: cqlfake.Timeout, Apply: true})
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		verdict, original := f.writer.Write(ctx, f.set("amount", 2))
		cancel()
		f.fake.Heal()
		err := Error(original)
		if err == original {
			continue
		}
		wantError(t, err, ownership.ErrUnknown)
		if verdict != fence.Unknown {
			t.Fatalf("got %v, %v", verdict, err)
		}
		if verdict, err := f.writer.Settle(t.Context(), err); verdict != fence.Accepted {
			t.Errorf("got %v, %v", verdict, err)
		}
		return
	}
	t.Error("no error had a part of gocql")
}

func TestTenuresErrorsSurvive(t *testing.T) {
	f := newFixture(t)
	wantError(t, Error(f.write(t, f.set("amount", 1.5))), cassandra.ErrStatementText)

	journal, err := cassandra.NewJournal(t.Context(), f.session, cassandra.JournalConfig{Keyspace: "app", Tables: []string{"plain"}})
	testutil.Must(t, err)
	w, err := journal.TakeOverAs(t.Context(), stamp(1), "ledger")
	testutil.Must(t, err)
	insert := CQL("INSERT INTO plain (id, note) VALUES (?, ?)", f.account, sealed("a"))
	f.fake.Inject(cqlfake.Fault{Table: "plain", Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized}, If: func(r cqlfake.Request) bool {
		return len(r.Statements) == 1 // not the dry run
	}})
	_, err = w.Write(t.Context(), insert)
	if err := Error(err); !hasType[*cassandra.BlockedError](err) || !hasType[v2.RequestError](err) {
		t.Errorf("blocked: %v", err)
	}

	f.fake.Heal()
	next, err := journal.TakeOverAs(t.Context(), stamp(2), "ledger")
	testutil.Must(t, err)
	var replayed string
	testutil.Must(t, Scan(next.Query(t.Context(), "SELECT note FROM plain WHERE id = ?", Value(f.account)), &replayed))
	if replayed != "sealed:a" {
		t.Errorf("replayed %q", replayed)
	}
	_, err = journal.TakeOverAs(t.Context(), stamp(1), "ledger")
	if err := Error(errors.Join(err, gocql.ErrNoConnections)); !hasType[*fence.StaleError](err) {
		t.Errorf("stale: %v", err)
	}
}

func TestChangedErrorsOfDriverV2AreRefused(t *testing.T) {
	defer func(saved reflect.Type) { detailedTypes[v2.ErrCodeUnavailable] = saved }(detailedTypes[v2.ErrCodeUnavailable])
	type renamed struct {
		code int
		text string
	}
	type retyped struct {
		code    int32
		message string
	}
	for _, later := range []any{renamed{code: 1, text: "a"}, retyped{code: 1, message: "a"}} {
		detailedTypes[v2.ErrCodeUnavailable] = reflect.TypeOf(later)
		_, err := ClusterConfig(v2.NewCluster("127.0.0.1"))
		wantError(t, err, ownership.ErrInvalid, "other private fields")
	}
}
