package testutil

import (
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Shares is the number of CI runs that together reach every long test and every mutant. .ci/run reads this line.
const Shares = 32

// A Share selects the long tests and the mutants of one CI run. It is below [Shares].
type Share int

const (
	noShare   Share = -1
	allShares Share = -2
)

// CurrentShare returns the share that TENURE_SHARE names. Without the variable, the share is empty.
func CurrentShare(t testing.TB) Share {
	t.Helper()
	text := os.Getenv("TENURE_SHARE")
	switch text {
	case "", "none":
		return noShare
	case "all":
		return allShares
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n >= Shares {
		t.Fatalf("TENURE_SHARE is %q; it must be a number from 0 to %d, all or none", text, Shares-1)
	}
	return Share(n)
}

// HasItem reports whether the share includes an item of a list. Each item is in a share, and each share has an item, so a
// list shorter than [Shares] repeats.
func (s Share) HasItem(index, length int) bool {
	if s < 0 {
		return s == allShares
	}
	period := min(length, Shares)
	return index%period == int(s)%period
}

func (s Share) hasTest(name string) bool { return s == allShares || s == shareOf(name) }

// shareOf ignores the names of subtests. Otherwise no share would reach a long subtest of a long test.
func shareOf(name string) Share {
	topLevel, _, _ := strings.Cut(name, "/")
	return Share(crc32.ChecksumIEEE([]byte(topLevel)) % Shares)
}

// A Parity selects the even-numbered or the odd-numbered shares.
type Parity int

const (
	Even Parity = iota
	Odd
)

// EverySecondShare skips a test in the shares whose number has another parity, except in the share with its long cases.
// The test runs if no share is selected.
func EverySecondShare(t testing.TB, parity Parity) {
	t.Helper()
	share := CurrentShare(t)
	if share >= 0 && Parity(share%2) != parity && !Long(t) {
		t.Skip("left out: the test runs in every second share")
	}
}
