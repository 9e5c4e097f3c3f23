// Package usercode runs callbacks so that a panic or runtime.Goexit in them becomes an error.
package usercode

import (
	"errors"
	"fmt"
	"runtime/debug"
)

var (
	// ErrPanicked matches the error of a callback that did not return.
	ErrPanicked = errors.New("the work panicked")
	// ErrGoexit is the error of a callback that called runtime.Goexit, as testing.T.FailNow does.
	ErrGoexit = fmt.Errorf("%w: runtime.Goexit was called", ErrPanicked)
)

// PanicError is the error of a callback that panicked.
type PanicError struct {
	error
	// Cause is the panic's value, if that is an error. It is not wrapped, so a panic never looks like a cancellation.
	Cause error
	// Text is the panic's value as text, without the stack.
	Text string
}

func (e *PanicError) Unwrap() error { return e.error }

// Call runs f and waits for it. It uses a new goroutine, because runtime.Goexit cannot be recovered.
func Call(f func() error) error {
	result := make(chan error, 1)
	go func() {
		err := ErrGoexit
		defer func() { result <- err }()
		err = Recover(f)
	}()
	return <-result
}

// Recover runs f in the caller's goroutine and converts only a panic. It is for hot loops that run inside a Call.
func Recover(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			cause, _ := r.(error)
			text := fmt.Sprint(r)
			err = &PanicError{fmt.Errorf("%w: %s\n%s", ErrPanicked, text, debug.Stack()), cause, text}
		}
	}()
	return f()
}
