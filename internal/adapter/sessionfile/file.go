package sessionfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// ErrInUse is matched by the error about a file that a live process has locked.
var ErrInUse = errors.New("the session file is in use")

// lockWait covers a reader's lock, and a predecessor that is still exiting.
const lockWait = time.Second

// opened has this process's files. Two locks of one file would exclude each other even within a process.
var opened struct {
	sync.Mutex
	files []*File
}

// File is a session file that this process has locked.
type File struct {
	path string
	info fs.FileInfo
	lock *os.File // Read-only, because other programs can inherit it.

	// Guarded by opened.
	users int

	mu        sync.Mutex
	writer    *os.File // Nil if the file is left unchanged.
	identity  identity
	command   command
	entries   []*Entry
	exited    []Session // Of earlier processes.
	abandoned []Session // Of this process. Their work may still run.
	keepLock  bool      // Rule 2.
	failing   bool      // A failed write was reported.
}

// Open locks the file, which it creates if necessary. If the file proves nothing, the first Open of a process tells warn why.
func Open(ctx context.Context, path string, warn func(error)) (*File, error) {
	if err := CheckSupported(path); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(lockWait); ; {
		f, unproven, err := tryOpen(path)
		if unproven != nil {
			warn(unproven)
		}
		if !errors.Is(err, ErrInUse) || time.Now().After(deadline) {
			return f, err
		}
		if err := retry.Sleep(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func tryOpen(path string) (f *File, unproven, err error) {
	opened.Lock()
	defer opened.Unlock()
	created, err := create(path)
	if err != nil {
		return nil, nil, unwritable(path, err)
	}
	lock, info, err := openRegular(path, os.O_RDONLY)
	if err != nil {
		return nil, nil, unwritable(path, err)
	}
	for _, f := range opened.files {
		if os.SameFile(f.info, info) {
			lock.Close()
			f.users++
			return f, nil, nil
		}
	}
	f = &File{path: path, info: info, lock: lock, users: 1}
	if unproven, err = f.load(created); err != nil {
		f.closeDescriptors()
		return nil, nil, err
	}
	opened.files = append(opened.files, f)
	return f, unproven, nil
}

// create reports whether the file is new.
func create(path string) (bool, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, file.Close()
}

// load takes the lock, reads the predecessor's record and writes this process's.
func (f *File) load(created bool) (unproven, err error) {
	if f.identity, err = identify(f.lock); err != nil {
		return provesNothing(f.path, err), nil
	}
	if err := lockExclusive(f.lock); err != nil {
		return nil, lockError(f.path, err)
	}
	sessions, err := readRecord(f.lock, f.identity)
	if err != nil && !created {
		unproven = provesNothing(f.path, err)
	}
	if errors.Is(err, errOtherData) {
		return unproven, nil
	}
	for _, s := range sessions {
		f.exited = append(f.exited, s.abandoned())
	}
	var info fs.FileInfo
	if f.writer, info, err = openRegular(f.path, os.O_WRONLY); err != nil {
		return nil, unwritable(f.path, err)
	}
	if !os.SameFile(info, f.info) {
		return nil, lockError(f.path, ErrInUse) // The file was replaced, and Open tries again.
	}
	lockByte(f.writer, liveByte)
	if err := f.write(); err != nil && !isFull(err) { // A full disk must not stop the service. Entry.Set reports it.
		return nil, unwritable(f.path, err)
	}
	return unproven, nil
}

// Descriptor returns the descriptor that has the lock. The file stays locked while any process that inherits it lives, or until
// one of them calls [Unlock].
func (f *File) Descriptor() *os.File { return f.lock }

// SetCommand names the process group that does this process's work.
func (f *File) SetCommand(group int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.command = command{Namespace: pidNamespace(), Group: group}
	_ = f.write() // The command has the lock too.
}

// ListsPredecessor reports whether the file lists a session of a process that has exited.
func (f *File) ListsPredecessor() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.exited) > 0
}

// Close unlocks the file when its last user in this process has closed it, unless rule 2 forbids that.
func (f *File) Close() {
	opened.Lock()
	defer opened.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.users--
	if f.users > 0 || f.keepLock {
		return
	}
	opened.files = slices.DeleteFunc(opened.files, func(other *File) bool { return other == f })
	f.closeDescriptors()
}

func (f *File) closeDescriptors() {
	Unlock(f.lock) // A child that is being started can have a copy of the descriptor.
	f.lock.Close()
	if f.writer != nil {
		f.writer.Close()
		f.writer = nil
	}
}

// add returns the sessions of exited processes. They stay listed until they expire, because the attempt to end them can fail,
// or go to another cluster.
func (f *File) add(e *Entry) []Session {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries = append(f.entries, e)
	return slices.DeleteFunc(slices.Clone(f.exited), Session.expired)
}

// update returns only the first of consecutive failures.
func (f *File) update(e *Entry, change func(*Session)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := e.session
	change(&e.session)
	if e.closed || e.session == before && !f.failing {
		return nil
	}
	err := f.write()
	reported := f.failing
	f.failing = err != nil
	if err == nil || reported {
		return nil
	}
	return fmt.Errorf("failover after a crash may take a TTL, because the session file cannot be written: %w", err)
}

// remove reports whether the entry was still open.
func (f *File) remove(e *Entry, ended bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.closed {
		return false
	}
	e.closed = true
	f.entries = slices.DeleteFunc(f.entries, func(other *Entry) bool { return other == e })
	if !ended {
		f.abandoned = append(f.abandoned, e.session.abandoned())
		f.keepLock = true
	}
	_ = f.write() // If the old record stays, a successor finds that the session has ended.
	return true
}

// write stores the record. The caller holds mu.
func (f *File) write() error {
	if f.writer == nil {
		return nil
	}
	f.exited = slices.DeleteFunc(f.exited, Session.expired)
	f.abandoned = slices.DeleteFunc(f.abandoned, Session.expired)
	sessions := slices.Concat(f.exited, f.abandoned)
	for _, e := range f.entries {
		sessions = append(sessions, e.session)
	}
	sessions = slices.DeleteFunc(sessions, func(s Session) bool { return s.Owner == "" }) // Set was not called yet.
	return writeRecord(f.writer, record{identity: f.identity, Sessions: sessions, Command: f.command})
}

// Read returns the sessions that the file proves to have no process. It changes nothing, and holds a lock only while it reads.
// Its error matches [ErrInUse] while the file's process lives.
func Read(path string) ([]Session, error) {
	if err := CheckSupported(path); err != nil {
		return nil, err
	}
	file, _, err := openRegular(path, os.O_RDONLY)
	if err != nil {
		return nil, provesNothing(path, withoutPath(err))
	}
	defer file.Close()
	id, err := identify(file)
	if err != nil {
		return nil, provesNothing(path, err)
	}
	if err := lockShared(file); err != nil {
		return nil, lockError(path, err)
	}
	defer Unlock(file)
	sessions, err := readRecord(file, id)
	if errors.Is(err, errCommandLives) {
		return nil, lockError(path, ErrInUse)
	}
	if err != nil {
		return nil, provesNothing(path, err)
	}
	return slices.DeleteFunc(sessions, Session.expired), nil
}

// CheckSupported returns an error unless this system can prove an exit.
func CheckSupported(path string) error {
	if runtime.GOOS != "linux" {
		return invalid(path, "needs Linux, and this is "+runtime.GOOS, "use no session file here")
	}
	return nil
}

func invalid(path, rule, remedy string) error {
	return ownership.Invalid("SessionFile", fmt.Sprintf("%.200q", path), rule, remedy)
}

func unwritable(path string, err error) error {
	remedy := "choose a path in an existing local directory"
	switch {
	case errors.Is(err, fs.ErrPermission):
		remedy = "let this user write the directory, and delete the file if another user's stopped process has left it"
	case isFull(err):
		remedy = "free some space"
	}
	return invalid(path, fmt.Sprintf("must be a file that this process can write (%v)", withoutPath(err)), remedy)
}

type inUseError struct{ error }

func (e inUseError) Unwrap() []error { return []error{e.error, ErrInUse} }

func lockError(path string, err error) error {
	if errors.Is(err, ErrInUse) {
		return inUseError{invalid(path, "must not be in use by another live process", "give each replica its own file, or wait until that process has exited")}
	}
	return invalid(path, fmt.Sprintf("must be a file that can be locked (%v)", err), "choose a path on a local file system")
}

func provesNothing(path string, reason error) error {
	return fmt.Errorf("the session file %.200q proves no exit, so the TTL applies: %w", path, reason)
}

func withoutPath(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}
