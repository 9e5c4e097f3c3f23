package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A check is a promise that a run can break. README.md describes them.
type check string

const (
	checkOutput   check = "output"
	checkState    check = "state"
	checkTimer    check = "timer"
	checkRead     check = "read"
	checkToken    check = "token"
	checkOwner    check = "owner"
	checkVerdict  check = "verdict"
	checkRecovery check = "recovery"
	checkLoad     check = "load"
	checkKept     check = "kept"
	checkExit     check = "exit"
	checkLeak     check = "leak"
	checkModel    check = "model"
)

// printedEvents is how many events before the first failure a report prints, besides all faults.
const printedEvents = 300

// A trace records a run. A seed does not fix the order of goroutines, so a second run may not repeat a failure.
type trace struct {
	events   []event
	failures []failure // The first one of each check.
}

// An event is formatted only if the run fails.
type event struct {
	at     time.Time
	format string
	args   []any
}

// String starts with the minutes and seconds of the run, because virtual time starts at midnight.
func (e event) String() string {
	return e.at.UTC().Format("04:05.000 ") + fmt.Sprintf(e.format, e.args...)
}

type failure struct {
	check check
	event int // An index into trace.events.
}

func (t *trace) note(format string, args ...any) {
	t.events = append(t.events, event{at: time.Now(), format: format, args: args})
}

func (t *trace) fail(c check, format string, args ...any) {
	if !t.hasFailed(c) {
		t.failures = append(t.failures, failure{check: c, event: len(t.events)})
	}
	t.note("FAILED %s: %s", c, fmt.Sprintf(format, args...))
}

func (t *trace) hasFailed(c check) bool {
	return slices.ContainsFunc(t.failures, func(f failure) bool { return f.check == c })
}

// report prints the failures, the plan and a part of the trace, and stores the whole trace as an artifact.
func (w *world) report(t *testing.T) {
	for _, f := range w.failures {
		t.Error(w.events[f.event])
	}
	if !t.Failed() {
		return
	}
	end := len(w.events)
	if len(w.failures) > 0 {
		end = w.failures[0].event
	}
	var printed, whole strings.Builder
	for i, e := range w.events {
		fmt.Fprintln(&whole, e)
		if i <= end && (i >= end-printedEvents || strings.HasPrefix(e.format, "FAULT")) {
			fmt.Fprintln(&printed, e)
		}
	}
	t.Logf("TENURE_SEED=%d has this plan:\n%s", w.Seed, w.describe())
	t.Logf("The faults and the last events follow. The flag -artifacts keeps the whole trace.\n%s", &printed)
	testutil.Must(t, os.WriteFile(filepath.Join(t.ArtifactDir(), "trace.log"), []byte(w.describe()+whole.String()), 0o644))
}

func (x *exchange) String() string {
	c := x.conn
	text := fmt.Sprintf("%s b%d c%d %s%s =>", c.member.name, c.broker, c.id, kmsg.NameForKey(x.request.Key()), summarize(reflect.ValueOf(x.request)))
	switch {
	case x.response == nil:
		text += " undelivered"
	case x.answered:
		text += summarize(reflect.ValueOf(x.response))
	default:
		text += summarize(reflect.ValueOf(x.response)) + " unanswered"
	}
	if x.injected != nil {
		text += " reported as " + x.injected.Message
	}
	return fmt.Sprintf("%s after %v %s", text, x.duration.Round(ms), x.fault.Kind)
}

// tracedFields has the fields of requests and responses that a trace shows, with their labels.
var tracedFields = map[string]string{
	"Topic": "", "Partition": "p", "Leader": "b", "NodeID": "b", "Key": "",
	"Offset": "@", "FetchOffset": "@", "BaseOffset": "@", "LastStableOffset": "stable@",
	"TransactionalID": "", "TransactionID": "", "ProducerEpoch": "epoch=", "Commit": "commit=",
	"MemberID": "", "Generation": "generation=", "State": "",
}

func summarize(message reflect.Value) string {
	var text strings.Builder
	visitFields(message, "", func(name string, value reflect.Value) {
		label, traced := tracedFields[name]
		if traced && (label != "" || !value.IsZero()) {
			fmt.Fprintf(&text, " %s%v", label, value)
		}
		if name == "ErrorCode" && !value.IsZero() {
			fmt.Fprintf(&text, " %s", kerr.TypedErrorForCode(int16(value.Int())).Message)
		}
	})
	return text.String()
}

// hasErrorCode reports whether any part of a response is an error.
func hasErrorCode(resp kmsg.Response) (found bool) {
	visitFields(reflect.ValueOf(resp), "", func(name string, value reflect.Value) {
		found = found || name == "ErrorCode" && !value.IsZero()
	})
	return found
}

// visitFields calls visit for each number, string and bool in the field v, and in the structs that it contains.
func visitFields(v reflect.Value, name string, visit func(name string, value reflect.Value)) {
	v = reflect.Indirect(v)
	switch v.Kind() {
	case reflect.Invalid, reflect.Array, reflect.Map:
	case reflect.Struct:
		for field, value := range v.Fields() {
			visitFields(value, field.Name, visit)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Struct {
			for _, element := range v.Seq2() {
				visitFields(element, name, visit)
			}
		}
	default:
		visit(name, v)
	}
}
