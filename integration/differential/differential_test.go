package differential

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testutil"
)

var (
	seedFlag   = flag.Uint64("seed", 0, "makes the same statements again; 0: TENURE_SEED, or a new one if TENURE_SIZE is full")
	countFlag  = flag.Int("statements", 0, "how many; 0: what TENURE_SIZE says")
	onlyFlag   = flag.Int("only", -1, "the number of the one script to run")
	keepFlag   = flag.Int("differences", 1, "how many to report before the end")
	wordsFlag  = flag.Bool("wordings", false, "show errors that are worded differently")
	shrinkFlag = flag.Duration("shrink", 2*time.Minute, "how long to shrink one difference")
	pauseFlag  = flag.Duration("pause", 0, "between statements")
	realFlag   = flag.String("real", "", "version=address of a server that runs already")
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

func masterSeed(t *testing.T) uint64 {
	seed := *seedFlag
	if s := os.Getenv("TENURE_SEED"); seed == 0 && s != "" {
		var err error
		if seed, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("TENURE_SEED is %q; it must be a whole number", s)
		}
	}
	switch {
	case seed != 0:
	case testutil.Full():
		seed = rand.Uint64() >> 16
	default: // so that a change is what makes a small run fail, and not a new seed
		seed = 1
	}
	return seed
}

const workers = 8

// sizes are how many statements there are, and how many in one script, less what
// comes with them. Few scripts mean few tables: a server does not bear many.
func sizes() (statements, script int) {
	statements, script = 3000, 120
	if testutil.Full() {
		statements, script = 100_000, 400
	}
	if *countFlag > 0 {
		statements = *countFlag
	}
	return statements, script
}

func TestDifferential(t *testing.T) {
	for _, version := range []string{"5.0.6", "4.1.10"} {
		t.Run(version, func(t *testing.T) { compare(t, version) })
	}
}

func address(t *testing.T, version string) string {
	var v, a string
	if n, _ := fmt.Sscanf(*realFlag, "%6s", &v); n == 1 {
		if _, err := fmt.Sscanf(*realFlag, version+"=%s", &a); err == nil {
			return a
		}
		t.Skip("another server was given")
	}
	c := cluster.Cassandra{Version: version, Nodes: 1, HeapMiB: 1536}.ForTest(t)
	return c.Addresses()[0]
}

// scripts makes those of a seed, in order. How many there are follows from the seed and
// the size alone: some more than asked for, as some statements are not compared.
func scripts(seed uint64, size, scriptSize int) (next func() (int, *script)) {
	var mu sync.Mutex
	n, made := -1, 0
	return func() (int, *script) {
		mu.Lock()
		defer mu.Unlock()
		switch n++; {
		case *onlyFlag >= 0 && n > 0, made >= size+size/10:
			return n, nil
		case *onlyFlag >= 0:
			n = *onlyFlag
		}
		s := newScript(seed+uint64(n)*0x9e3779b97f4a7c15, scriptSize)
		made += len(s.statements)
		return n, s
	}
}

func compare(t *testing.T, version string) {
	seed := masterSeed(t)
	chanceOrder = version == "4.1.10"
	size, scriptSize := sizes()
	addr := address(t, version)
	var total tally
	var found atomic.Int64
	var wg sync.WaitGroup
	var seen sync.Map
	news := func(key string) bool { // one of a kind is enough
		_, have := seen.LoadOrStore(generalise(key), true)
		return !have
	}
	began := time.Now()
	next := scripts(seed, size, scriptSize)
	for i := range workers {
		wg.Go(func() {
			w, err := newWorker(addr, cluster.RunName(fmt.Sprint("d", i)), version)
			if err != nil {
				t.Error(err)
				return
			}
			defer w.close()
			for int(found.Load()) < *keepFlag && t.Context().Err() == nil {
				n, s := next()
				if s == nil {
					return
				}
				var one tally
				v, err := w.play(s, &one)
				total.again.Add(one.again.Load())
				if errors.Is(err, errInconclusive) {
					total.left.Add(1)
					continue
				}
				if err != nil {
					t.Errorf("script %d of seed %d: %v", n, seed, err)
					return
				}
				total.add(&one)
				if v.differs() && news(s.statements[v.at].kind+v.what+fmt.Sprint(v.fake.code, v.real.code)) && int(found.Add(1)) <= *keepFlag {
					small, at := w.shrink(s, v, *shrinkFlag)
					t.Errorf("%s\n  again: go test ./differential -run 'TestDifferential/%s' -args -seed %d -only %d", report(small, at), version, seed, n)
				}
			}
		})
	}
	wg.Wait()
	if *onlyFlag < 0 && !t.Failed() {
		total.check(t, size)
	}
	t.Logf("%s, seed %d, %s\n%s", version, seed, time.Since(began).Round(time.Second), total.table(*wordsFlag))
}
