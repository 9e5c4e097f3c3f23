package gocqlv2

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// sealed is stored in another form than its Go value.
type sealed string

func (s sealed) MarshalCQL(info v2.TypeInfo) ([]byte, error) {
	return v2.Marshal(info, "sealed:"+string(s))
}

func (s *sealed) UnmarshalCQL(_ v2.TypeInfo, data []byte) error {
	*s = sealed(bytes.TrimPrefix(data, []byte("sealed:")))
	return nil
}

// sealedForGocql is sealed for the other driver.
type sealedForGocql string

func (s sealedForGocql) MarshalCQL(gocql.TypeInfo) ([]byte, error) { return []byte("gocql:" + s), nil }

type udtForGocql struct{ A string }

func (udtForGocql) MarshalUDT(string, gocql.TypeInfo) ([]byte, error) { return nil, nil }

type panicking struct{}

func (panicking) MarshalCQL(v2.TypeInfo) ([]byte, error) { panic("broken") }
func (panicking) UnmarshalCQL(v2.TypeInfo, []byte) error { panic("broken") }

func TestValuesAreEncodedByDriverV2(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		value  any
		stored string
	}{
		{sealed("a"), "sealed:a"},
		{v2.UnsetValue, "sealed:a"},
		{gocql.UnsetValue, "sealed:a"},
		{nil, "<null>"},
		{Value(new(sealed("b"))), "sealed:b"},
		{(*sealed)(nil), "<null>"},
		{sealedForGocql("c"), "gocql:c"},
		{"", ""},
	} {
		testutil.Must(t, f.write(t, f.set("note", c.value), f.set("amount", 1)))
		var stored *string
		testutil.Must(t, f.get(t, "note", &stored))
		if stored == nil {
			stored = new("<null>")
		}
		if *stored != c.stored {
			t.Errorf("%T is stored as %q, want %q", c.value, *stored, c.stored)
		}
	}
}

func TestRawValuesNameThisModule(t *testing.T) {
	f := newFixture(t)
	_, err := f.fence.TakeOverAs(t.Context(), stamp(2), f.account)
	wantError(t, err, cassandra.ErrStatementText, "gocqlv2")
}

func TestBlame(t *testing.T) {
	type timeout time.Duration
	f := newFixture(t)
	for name, c := range map[string]struct {
		statement cassandra.Statement
		program   bool
		text      string
	}{
		"wrong Go type":  {f.set("amount", 1.5), true, "float64"},
		"named value":    {f.set("amount", v2.NamedValue("amount", 1)), true, "NamedValue"},
		"named duration": {f.set("wait", timeout(time.Second)), true, "bind a time.Duration"},
		"out of range":   {f.set("amount", int64(1)<<40), false, "out of range"},
		"bad string":     {f.set("amount", "many"), false, "many"},
		"panic":          {f.set("note", panicking{}), false, "panicked: broken"},
		"too large":      {f.set("note", sealed(strings.Repeat("x", 200_000))), false, "MaxWriteBytes"},
		"long key":       {CQL("INSERT INTO ledger (account, entry) VALUES (?, ?)", f.account, sealed(strings.Repeat("x", 65_535))), false, "clustering key"},
		"other partition": {
			CQL("INSERT INTO ledger (account, entry) VALUES (?, 'a')", v2.UUID{1}), false, "account = 01000000-0000-0000-0000-000000000000",
		},
	} {
		t.Run(name, func(t *testing.T) {
			verdict, err := f.writer.Write(t.Context(), c.statement)
			wantError(t, err, cassandra.ErrStatement, c.text)
			if verdict != fence.NotApplied || errors.Is(err, cassandra.ErrStatementText) != c.program {
				t.Errorf("got %v, %v; want the program blamed: %v", verdict, err, c.program)
			}
		})
	}
}

func TestKeysAreComparedByTheirBytes(t *testing.T) {
	f := newFixture(t)
	testutil.Must(t, f.write(t, CQL("INSERT INTO ledger (account, entry) VALUES (?, 'a')", strings.ToUpper(f.account.String()))))
	err := f.write(t,
		CQL("INSERT INTO ledger (account, entry) VALUES (?, ?)", f.account, sealed("b")),
		CQL("DELETE FROM ledger WHERE account = ? AND entry = ?", f.account, "sealed:b"))
	wantError(t, err, cassandra.ErrStatement, "both deletes and writes")
}

func TestMergeKeepsTheWriteBeforeAnUnsetValue(t *testing.T) {
	f := newFixture(t)
	writes := [][]cassandra.Statement{{f.set("note", "kept")}, {f.set("note", v2.UnsetValue)}}
	for len(writes) > 0 {
		merged, n, err := access.Of(f.writer).Merge(t.Context(), writes...)
		testutil.Must(t, err)
		testutil.Must(t, f.write(t, merged...))
		writes = writes[n:]
	}
	var note string
	testutil.Must(t, f.get(t, "note", &note))
	if note != "kept" {
		t.Errorf("got %q", note)
	}
}

func TestOperationKey(t *testing.T) {
	f := newFixture(t)
	testutil.Must(t, f.session.Query(cassandra.AddOperationColumns("app", "ledger")).Exec())
	table, err := cassandra.NewFence(t.Context(), f.session, cassandra.FenceConfig{
		Keyspace: "app", Table: "ledger", Retention: time.Hour,
		OperationKey: func(id string) []any { return Values(sealed(id)) },
	})
	testutil.Must(t, err)
	w, err := table.TakeOverAs(t.Context(), stamp(2), Value(f.account))
	testutil.Must(t, err)
	for _, want := range []fence.Verdict{fence.Accepted, fence.Duplicate} {
		if got, err := w.Do(t.Context(), cassandra.Operation{ID: "x", Statements: []cassandra.Statement{f.set("amount", 1)}}); got != want {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	}
	testutil.Must(t, Scan(w.Query(t.Context(), "SELECT entry FROM ledger WHERE account = ? AND entry = 'sealed:x'", Value(f.account)), nil))
}

func TestUnwrap(t *testing.T) {
	for _, v := range []any{v2.UUID{1}, sealedForGocql("a"), nil} {
		if got := Unwrap(Value(Value(v))); got != v {
			t.Errorf("got %v, want %v", got, v)
		}
	}
}

// The fake has no user-defined types or vectors, so the tests below describe the columns themselves.

const marshalPackage = "org.apache.cassandra.db.marshal."

var text = cqldriver.Native(gocql.TypeVarchar)

func collectionOf(kind gocql.Type, element gocql.TypeInfo) gocql.TypeInfo {
	return gocql.CollectionType{NativeType: cqldriver.Native(kind), Key: text, Elem: element}
}

func userType(fields ...string) gocql.TypeInfo {
	udt := gocql.UDTTypeInfo{NativeType: cqldriver.Native(gocql.TypeUDT)}
	for _, name := range fields {
		udt.Elements = append(udt.Elements, gocql.UDTField{Name: name, Type: text})
	}
	return udt
}

func customType(class string) gocql.TypeInfo {
	t := cqldriver.Native(gocql.TypeCustom)
	setField(reflect.ValueOf(&t).Elem(), "custom", reflect.ValueOf(class))
	return t
}

func TestNestedValuesForGocqlAreRefused(t *testing.T) {
	const secret = sealedForGocql("secret")
	type tagged struct {
		Field any `cql:"a"`
	}
	tuple := gocql.TupleTypeInfo{NativeType: cqldriver.Native(gocql.TypeTuple), Elems: []gocql.TypeInfo{text}}
	for _, c := range []struct {
		column gocql.TypeInfo
		value  any
	}{
		{collectionOf(gocql.TypeList, text), []sealedForGocql{secret}},
		{collectionOf(gocql.TypeList, text), &[]any{new(secret)}},
		{collectionOf(gocql.TypeList, text), []any{gocql.UnsetValue}},
		{collectionOf(gocql.TypeSet, text), map[sealedForGocql]struct{}{secret: {}}},
		{collectionOf(gocql.TypeMap, text), map[sealedForGocql]string{secret: ""}},
		{collectionOf(gocql.TypeMap, text), map[string]any{"k": secret}},
		{tuple, []any{secret}},
		{tuple, tagged{secret}},
		{userType("a"), map[string]any{"a": secret}},
		{userType("a"), &tagged{secret}},
		{userType("Field"), tagged{secret}},
		{userType("A"), udtForGocql{"secret"}},
		{customType(marshalPackage + "VectorType(" + marshalPackage + "UTF8Type , 1)"), []any{secret}},
	} {
		_, err := gocql.Marshal(c.column, Value(c.value))
		if !errors.Is(err, cassandra.ErrStatementText) || !strings.Contains(err.Error(), "another Cassandra driver") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%T as %v: %v", c.value, c.column, err)
		}
	}
}

// strictUDT knows only the field a. It refuses every field if it is marked as invalid.
type strictUDT struct{ invalid bool }

func (s strictUDT) MarshalUDT(name string, _ v2.TypeInfo) ([]byte, error) {
	if s.invalid || name != "a" {
		return nil, errors.New("cannot encode " + name)
	}
	return nil, nil
}

func TestAnAddedFieldIsTheProgramsFault(t *testing.T) {
	_, err := gocql.Marshal(collectionOf(gocql.TypeList, userType("a", "b")), Value([]strictUDT{{}}))
	wantError(t, err, cassandra.ErrStatementText, "add the field b")
	_, err = gocql.Marshal(userType("a", "b"), Value(strictUDT{invalid: true}))
	if err == nil || errors.Is(err, cassandra.ErrStatementText) {
		t.Errorf("an invalid value: %v", err)
	}
}

func TestUnknownColumnType(t *testing.T) {
	column := collectionOf(gocql.TypeList, customType("com.example.PointType"))
	_, err := gocql.Marshal(column, Value([]int{1}))
	wantError(t, err, cassandra.ErrStatementText, "com.example.PointType", "v2.GlobalTypes")
	wantError(t, gocql.Unmarshal(column, nil, Into(new([]int))[0]), cassandra.ErrStatementText, "com.example.PointType")
}

func TestPanicsBecomeErrors(t *testing.T) {
	for _, v := range []any{[]any{panicking{}}, []any{nil}} { // driver v2 itself panics on a nil tuple
		tuple := gocql.TupleTypeInfo{NativeType: cqldriver.Native(gocql.TypeTuple)}
		if _, err := gocql.Marshal(collectionOf(gocql.TypeList, tuple), Value(v)); !hasType[gocql.MarshalError](err) {
			t.Errorf("%v: %v", v, err)
		}
	}
	for _, dest := range Into(panicking{}, (*string)(nil)) {
		if err := gocql.Unmarshal(text, []byte("a"), dest); !hasType[gocql.UnmarshalError](err) {
			t.Errorf("%v: %v", dest, err)
		}
	}
}
