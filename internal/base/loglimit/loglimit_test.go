package loglimit

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestErrorsOfOneFaultHaveOneCause(t *testing.T) {
	first := Cause(errors.New("writing: dial tcp 10.0.0.1:9092: no answer for leader after 2s"), "leader")
	second := Cause(errors.New("reading offset 7: no answer for backup after 2.5s"), "backup")
	other := Cause(errors.New("writing: permission denied"), "leader")
	if first != second || first == other {
		t.Errorf("the causes are %q, %q and %q", first, second, other)
	}
}

func TestDistinctErrorsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const minutes = 60
		l := New()
		logged := 0
		for i := range minutes * 60 {
			if _, allowed := l.Allow(Line{Message: "flood", Cause: fmt.Sprint(i)}); allowed {
				logged++
			}
			time.Sleep(time.Second)
		}
		if logged != minutes*maxLines || len(l.series) > 6*maxLines {
			t.Errorf("%d lines were logged, and %d series remain", logged, len(l.series))
		}
	})
}

func TestOldMessagesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.Allow(Line{Message: "old"})
		time.Sleep(time.Hour)
		l.Allow(Line{Message: "new"})
		if len(l.recent) != 1 || len(l.series) != 1 {
			t.Errorf("%d messages and %d series remain", len(l.recent), len(l.series))
		}
	})
}

func TestFloodHidesNoOtherMessage(t *testing.T) {
	l := New()
	for i := range 100 {
		l.Allow(Line{Message: "flood", Cause: fmt.Sprint(i)})
	}
	if _, allowed := l.Allow(Line{Message: "other"}); !allowed {
		t.Error("the line was suppressed")
	}
}

func TestFlappingIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		var begun, ended int
		for range 100 {
			if _, allowed := l.Allow(Line{Kind: "outage", Resource: "a"}); allowed {
				begun++
			}
			if l.End("a") != nil {
				ended++
			}
		}
		if begun == 0 || begun > maxLines || ended != begun {
			t.Errorf("%d beginnings and %d ends", begun, ended)
		}
	})
}
