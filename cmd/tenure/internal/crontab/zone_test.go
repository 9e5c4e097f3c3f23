package crontab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestTZHasTheMeaningOfLibc(t *testing.T) {
	winter := time.Date(2026, 1, 15, 12, 0, 0, 0, time.UTC)
	// The offsets in January and July are those that GNU date prints.
	for value, want := range map[string]string{
		"":                                 "+0000 +0000",
		":":                                "+0000 +0000",
		"UTC0":                             "+0000 +0000",
		"Asia/Tokyo":                       "+0900 +0900",
		":Europe/Berlin":                   "+0100 +0200",
		"EST5EDT":                          "-0500 -0400",
		"JST-9":                            "+0900 +0900",
		"UTC+3":                            "-0300 -0300",
		"IST-5:30":                         "+0530 +0530",
		"<+0545>-5:45":                     "+0545 +0545",
		"CET-1CEST,M3.5.0,M10.5.0/3":       "+0100 +0200",
		"AEST-10AEDT,M10.1.0,M4.1.0/3":     "+1100 +1000",
		"<-02>2<-01>,M3.5.0/-1,M10.5.0/0":  "-0200 -0100",
		"AAA3BBB1:30,J60/1:30:15,300/26:0": "-0300 -0130",
	} {
		t.Setenv("TZ", value)
		zone, err := HostZone()
		if err != nil {
			t.Errorf("%q: %v", value, err)
			continue
		}
		if got := winter.In(zone).Format("-0700 ") + winter.AddDate(0, 6, 0).In(zone).Format("-0700"); got != want {
			t.Errorf("%q has the offsets %s, want %s", value, got, want)
		}
	}
}

func TestRuleHasTheTicksOfItsZone(t *testing.T) {
	berlin, err := LoadZone("Europe/Berlin")
	testutil.Must(t, err)
	rule, err := LoadZone("CET-1CEST,M3.5.0,M10.5.0/3")
	testutil.Must(t, err)
	for _, text := range []string{"30 2 * * *", "*/30 2 * * *"} {
		want, err := Parse(text, berlin)
		testutil.Must(t, err)
		compare(t, text, rule, want, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), 1600)
	}
}

func TestTZCanNameAFile(t *testing.T) {
	tokyo, err := os.ReadFile("/usr/share/zoneinfo/Asia/Tokyo")
	if err != nil {
		t.Skip("left out: it needs the package tzdata:", err)
	}
	directory := t.TempDir()
	path := filepath.Join(directory, "Office")
	testutil.Must(t, os.WriteFile(path, tokyo, 0o600))
	t.Setenv("TZDIR", directory)
	for _, value := range []string{path, ":" + path, "Office"} {
		zone, err := LoadZone(value)
		testutil.Must(t, err)
		if got := time.Now().In(zone).Format("-0700"); got != "+0900" {
			t.Errorf("%q has the offset %s", value, got)
		}
	}
}

func TestUnknownTZIsNamedIfTheScheduleNeedsIt(t *testing.T) {
	for _, value := range []string{"Asia/Tokio", "Asia/Tokyo\r", `"Asia/Tokyo"`, "JST", "+09:00", "Local", "/missing", "right/UTC", "CET-1CEST", "AAA25", "CET-1CEST,M13.5.0,M10.5.0"} {
		t.Setenv("TZ", value)
		if _, err := Parse("@daily", nil); !errors.As(err, new(HostZoneError)) || !strings.Contains(err.Error(), fmt.Sprintf("TZ is %q", value)) {
			t.Errorf("%q: %v", value, err)
		}
		if _, err := Parse("CRON_TZ=UTC @daily", nil); err != nil {
			t.Errorf("%q: %v", value, err)
		}
	}
}

func TestIgnoredTextIsFound(t *testing.T) {
	for text, want := range map[string]string{
		"0 9~17 * * *": "~17", "0 9..17 * * *": "..17", "TZ=UTC 0 3 * * 1#2": "#2", "0 1,9;17 * * *": ";17",
		"0,30 9-17/2 * jan fri-sun": "", "5/15 3 ? * *": "", "@daily": "", "24h": "",
	} {
		if got := Ignored(text); got != want {
			t.Errorf("Ignored(%q) = %q, want %q", text, got, want)
		}
	}
}
