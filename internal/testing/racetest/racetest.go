// Package racetest keeps a plain go test -race of the largest packages within its time limit.
package racetest

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// ShortenIfDefaultTimeout adds -short if go test runs the whole package with its default timeout of 10 minutes. Call it from
// init in a package that takes about that long under the race detector. .ci/run wide has a longer timeout, and runs every test.
func ShortenIfDefaultTimeout() {
	if !needsShort(os.Args[1:]) {
		return
	}
	fmt.Println("only the short tests run: with -race, the others need -timeout 30m")
	os.Args = slices.Insert(os.Args, 1, "-test.short")
}

func needsShort(args []string) bool {
	selects := func(arg string) bool {
		return strings.HasPrefix(arg, "-test.run") || strings.HasPrefix(arg, "-test.short")
	}
	return slices.Contains(args, "-test.timeout=10m0s") && !slices.ContainsFunc(args, selects)
}
