package sessionfile

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const pathVariable = "TENURE_TEST_SESSION_FILE"

func TestMain(m *testing.M) {
	if path := os.Getenv(pathVariable); path != "" {
		runPredecessor(path)
		return
	}
	os.Exit(m.Run())
}

// runPredecessor lists three sessions, and waits for the end of its input.
func runPredecessor(path string) {
	for _, s := range []Session{{Backend: Cassandra, Place: "app"}, {Backend: Cassandra, Place: "other"}, {Backend: Kafka, Place: "app"}} {
		s.TTL = time.Minute
		e, err := Start(context.Background(), Config{Path: path, Session: s})
		if err != nil {
			panic(err)
		}
		list(e, "replaced")
		list(e, fmt.Sprint(s.Backend, "/", s.Place))
	}
	fmt.Println("listed")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func list(e *Entry, id string) {
	e.Set(func(s *Session) {
		s.Owner = "process#1"
		s.ID = id
	})
}

func newPath(t *testing.T) string { return filepath.Join(t.TempDir(), "session") }

func startPredecessor(t *testing.T, path string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), pathVariable+"="+path)
	_, err := cmd.StdinPipe()
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	_, err = bufio.NewReader(out).ReadString('\n')
	testutil.Must(t, err)
	return cmd
}

// crashed returns the file of a killed process.
func crashed(t *testing.T) (path string, content []byte) {
	path = newPath(t)
	cmd := startPredecessor(t, path)
	testutil.Must(t, cmd.Process.Kill())
	_ = cmd.Wait()
	return path, contentOf(t, path)
}

func contentOf(t *testing.T, path string) []byte {
	content, err := os.ReadFile(path)
	testutil.Must(t, err)
	return content
}

// client records what its Start has ended and reported.
type client struct {
	mu       sync.Mutex
	failure  error
	ended    []string
	warnings []error
}

func (c *client) OnTrouble(e ownership.TroubleEvent) { c.warnings = append(c.warnings, e.Err) }

func (c *client) end(_ context.Context, s Session) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = append(c.ended, s.ID)
	return c.failure == nil, c.failure
}

func (c *client) tryStart(ctx context.Context, path string) (*Entry, error) {
	return Start(ctx, Config{Path: path, Session: Session{Backend: Cassandra, Place: "app", TTL: time.Minute}, End: c.end, Hooks: ownership.Hooks{c}})
}

func (c *client) start(t *testing.T, path string) *Entry {
	t.Helper()
	e, err := c.tryStart(t.Context(), path)
	testutil.Must(t, err)
	return e
}

func wantListed(t *testing.T, path string, want ...string) {
	t.Helper()
	sessions, err := Read(path)
	var got []string
	for _, s := range sessions {
		got = append(got, s.ID)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the file lists %q, %v; want %q", got, err, want)
	}
}

func wantInUse(t *testing.T, path string) {
	t.Helper()
	if sessions, err := Read(path); !errors.Is(err, ErrInUse) {
		t.Errorf("Read returned %v, %v for a file in use", sessions, err)
	}
}

func TestSuccessorEndsTheSessionsOfItsOwnPlace(t *testing.T) {
	path, content := crashed(t)
	wantListed(t, path, "cassandra/app", "cassandra/other", "kafka/app")
	if !bytes.Equal(contentOf(t, path), content) {
		t.Error("Read changed the file")
	}
	var c client
	c.start(t, path).Close(true)
	if !slices.Equal(c.ended, []string{"cassandra/app"}) || c.warnings != nil {
		t.Errorf("ended %q with the warnings %v", c.ended, c.warnings)
	}
}

func TestFailureToEndIsReportedAndCanBeRepeated(t *testing.T) {
	path, _ := crashed(t)
	c := client{failure: errors.New("no answer")}
	c.start(t, path).Close(true)
	if len(c.warnings) != 1 || !errors.Is(c.warnings[0], c.failure) {
		t.Errorf("warnings: %v", c.warnings)
	}
	wantListed(t, path, "cassandra/app", "cassandra/other", "kafka/app")
}

func TestRefusalDoesNotHideAnUnknownOutcome(t *testing.T) {
	results := map[string]error{"refused": ownership.ErrInvalid, "unanswered": ownership.ErrUnknown}
	_, err := EndAll(t.Context(), []Session{{ID: "refused"}, {ID: "unanswered"}}, func(_ context.Context, s Session) (bool, error) {
		return false, results[s.ID]
	})
	if !errors.Is(err, ownership.ErrInvalid) || !errors.Is(err, ownership.ErrUnknown) {
		t.Errorf("EndAll returned %v", err)
	}
}

func TestFrozenProcessKeepsItsFile(t *testing.T) {
	t.Parallel()
	path := newPath(t)
	testutil.Must(t, startPredecessor(t, path).Process.Signal(syscall.SIGSTOP))
	content := contentOf(t, path)
	wantInUse(t, path)
	var c client
	_, err := c.tryStart(t.Context(), path)
	if !errors.Is(err, ownership.ErrInvalid) || !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), path) {
		t.Errorf("Start returned %v", err)
	}
	if c.ended != nil || !bytes.Equal(contentOf(t, path), content) {
		t.Errorf("Start ended %q, or changed the file", c.ended)
	}
}

func TestStartWaitsForAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, _ := crashed(t)
		reader, err := os.Open(path)
		testutil.Must(t, err)
		testutil.Must(t, lockShared(reader))
		time.AfterFunc(20*time.Millisecond, func() { reader.Close() })
		new(client).start(t, path).Close(true)
	})
}

// wantNoProof also checks that the process warns once, and that its own record is valid.
func wantNoProof(t *testing.T, path string, reason error) {
	t.Helper()
	if sessions, err := Read(path); sessions != nil || !errors.Is(err, reason) {
		t.Errorf("Read returned %v, %v; want %v", sessions, err, reason)
	}
	var c client
	first := c.start(t, path)
	c.start(t, path).Close(true)
	first.Close(true)
	if c.ended != nil || len(c.warnings) != 1 || !errors.Is(c.warnings[0], reason) {
		t.Errorf("ended %q with the warnings %v; want only %v", c.ended, c.warnings, reason)
	}
	if reason != errOtherData {
		wantListed(t, path)
	}
}

func TestCopyProvesNothing(t *testing.T) {
	path, copied := newPath(t), newPath(t)
	startPredecessor(t, path)
	testutil.Must(t, os.WriteFile(copied, contentOf(t, path), 0o600))
	wantNoProof(t, copied, errCopied)
}

func TestRecordOfAnotherBootOrDeviceProvesNothing(t *testing.T) {
	path, content := crashed(t)
	for reason, change := range map[error]func(*record){
		errOtherBoot: func(r *record) { r.Boot = "another" },
		errCopied:    func(r *record) { r.Device++ },
	} {
		r, err := decodeRecord(content)
		testutil.Must(t, err)
		change(&r)
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		testutil.Must(t, err)
		testutil.Must(t, errors.Join(writeRecord(file, r), file.Close()))
		wantNoProof(t, path, reason)
	}
}

func TestDamagedFileProvesNothing(t *testing.T) {
	path, content := crashed(t)
	try := func(data []byte, reason error) {
		t.Helper()
		testutil.Must(t, os.WriteFile(path, data, 0o600))
		wantNoProof(t, path, reason)
	}
	for length := range len(content) {
		try(content[:length], errDamaged)
	}
	try(make([]byte, len(content)), errDamaged)
	try(bytes.Replace(content, []byte("cassandra/app"), []byte("cassandra/ppa"), 1), errDamaged)
	try(bytes.Replace(content, []byte(magic+version), []byte(magic+"2"), 1), errVersion)
}

func TestOtherDataIsKept(t *testing.T) {
	path := newPath(t)
	const text = "password = secret\n"
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	wantNoProof(t, path, errOtherData)
	e := new(client).start(t, path)
	list(e, "session")
	e.Close(true)
	if got := contentOf(t, path); string(got) != text {
		t.Errorf("the file now has %q", got)
	}
}

func TestUnknownFileSystemProvesNothing(t *testing.T) {
	path, _ := crashed(t)
	defer func(known []uint32) { localFileSystems = known }(localFileSystems)
	localFileSystems = nil
	if sessions, err := Read(path); err == nil {
		t.Errorf("Read returned %v", sessions)
	}
	var c client
	c.start(t, path).Close(true)
	if c.ended != nil || len(c.warnings) != 1 || !strings.Contains(c.warnings[0].Error(), "not known to be local") {
		t.Errorf("ended %q with the warnings %v", c.ended, c.warnings)
	}
}

func TestLastClientUnlocksTheFile(t *testing.T) {
	path, link := newPath(t), newPath(t)
	var c client
	first := c.start(t, path)
	list(first, "first")
	testutil.Must(t, os.Symlink(path, link))
	second := c.start(t, link)
	list(second, "second")
	first.Close(true)
	first.Close(true)
	wantInUse(t, path)
	second.Close(true)
	wantListed(t, path)
	if c.ended != nil || c.warnings != nil {
		t.Errorf("ended %q with the warnings %v", c.ended, c.warnings)
	}
}

func TestFileStaysLockedWhileWorkMayRun(t *testing.T) {
	path := newPath(t)
	var c client
	e := c.start(t, path)
	list(e, "working")
	e.Close(false)
	c.start(t, path).Close(true)
	wantInUse(t, path)
	if c.ended != nil {
		t.Errorf("the process ended its own session: %q", c.ended)
	}
	Unlock(e.file.Descriptor()) // as the exit does
	wantListed(t, path, "working")
}

func TestExpiredSessionsAreDropped(t *testing.T) {
	path := newPath(t)
	e := new(client).start(t, path)
	e.Set(func(s *Session) { s.TTL = -time.Second })
	list(e, "expired")
	e.Close(false)
	if content := contentOf(t, path); bytes.Contains(content, []byte("expired")) {
		t.Errorf("the file has %s", content)
	}
}

func TestFailedWritesAreReportedOnce(t *testing.T) {
	var c client
	e := c.start(t, newPath(t))
	defer e.Close(true)
	list(e, strings.Repeat("x", maxSize))
	list(e, strings.Repeat("y", maxSize))
	if len(c.warnings) != 1 || !strings.Contains(c.warnings[0].Error(), "cannot be written") {
		t.Errorf("warnings: %v", c.warnings)
	}
}

func TestBadPathsAreRefused(t *testing.T) {
	pipe := newPath(t)
	testutil.Must(t, syscall.Mkfifo(pipe, 0o600))
	for _, path := range []string{t.TempDir(), pipe, os.DevNull, filepath.Join(newPath(t), "below"), "a\x00b"} {
		_, err := new(client).tryStart(t.Context(), path)
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), fmt.Sprintf("%q", path)) {
			t.Errorf("%q: %v", path, err)
		}
	}
}
