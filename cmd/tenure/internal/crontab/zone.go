package crontab

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
	_ "time/tzdata" // Many images have no zone data.
)

// HostZoneError is the error for a variable TZ that names no time zone. Go and libc would both use UTC without a word.
type HostZoneError struct{ value string }

func (e HostZoneError) Error() string {
	if e.value != strings.TrimSpace(e.value) { // Other programs do not ignore it either.
		return fmt.Sprintf("TZ is %.60q: it must not start or end with white space, such as a Windows line ending", e.value)
	}
	return fmt.Sprintf("TZ is %.60q: it must name a time zone, as in TZ=Europe/Berlin", e.value)
}

// HostZone returns the zone that libc uses.
func HostZone() (*time.Location, error) {
	value, set := os.LookupEnv("TZ")
	if !set {
		return time.Local, nil
	}
	zone, err := LoadZone(value)
	if err != nil || value == "Local" { // Only Go knows that name.
		return nil, HostZoneError{value}
	}
	return zone, nil
}

// defaultZoneFile means UTC if it is missing.
const defaultZoneFile = "/etc/localtime"

// LoadZone reads a value of TZ: the name of a zone, the path of its file, or a POSIX rule.
func LoadZone(value string) (*time.Location, error) {
	name := strings.TrimPrefix(value, ":")
	if strings.Contains("/"+name, "/right/") {
		return nil, errors.New("zones with leap seconds are not supported")
	}
	if filepath.IsAbs(name) {
		zone, err := zoneFromFile(name)
		if name == defaultZoneFile && errors.Is(err, fs.ErrNotExist) {
			return time.UTC, nil
		}
		return zone, err
	}
	if directory := os.Getenv("TZDIR"); directory != "" {
		if zone, err := zoneFromFile(filepath.Join(directory, name)); err == nil {
			return zone, nil
		}
	}
	zone, err := time.LoadLocation(name)
	if err != nil && posixRule.MatchString(name) {
		return zoneFromRule(name)
	}
	return zone, err
}

func zoneFromFile(path string) (*time.Location, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, 1<<20))
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(path, data)
}

// The parts of a POSIX rule, with their ranges.
const (
	ruleName    = `([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)`
	ruleMinutes = `(:[0-5]?\d){0,2}`
	ruleOffset  = `[+-]?([01]?\d|2[0-4])` + ruleMinutes
	ruleDay     = `([1-9]\d?|[12]\d\d|3[0-5]\d|36[0-5])`
	ruleDate    = `(M(0?[1-9]|1[0-2])\.[1-5]\.[0-6]|J?` + ruleDay + `|0)`
	ruleChange  = `,` + ruleDate + `(/[+-]?(\d\d?|1[0-5]\d|16[0-7])` + ruleMinutes + `)?`
)

// posixRule matches a value such as JST-9 or CET-1CEST,M3.5.0,M10.5.0/3. Daylight saving needs its dates, because each libc has its
// own default.
var posixRule = regexp.MustCompile(`^` + ruleName + ruleOffset + `(` + ruleName + `(` + ruleOffset + `)?` + ruleChange + ruleChange + `)?$`)

// zoneFromRule builds a TZif file (RFC 8536) without transitions. Package time reads a rule only as the footer of such a file.
func zoneFromRule(rule string) (*time.Location, error) {
	const (
		header = "TZif2" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"
		// The counts are 0, except for one local time type and one byte of names.
		counts = "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x01" + "\x00\x00\x00\x01"
		utc    = "\x00\x00\x00\x00\x00\x00" + "\x00"
	)
	blocks := bytes.Repeat([]byte(header+counts+utc), 2) // For 32 and 64 bits.
	return time.LoadLocationFromTZData(rule, fmt.Appendf(blocks, "\n%s\n", rule))
}
