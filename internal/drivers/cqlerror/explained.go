package cqlerror

import (
	"errors"
	"fmt"
)

// ErrLoginAnswered matches a login that a node has refused or could not check. It shows that the network and TLS work.
var ErrLoginAnswered = errors.New("a node has answered the login")

// Explained is an error whose remedy the command can tell from the rest. Unlike an ownership.InvalidError, it does not end retries.
type Explained struct {
	Meaning string
	Err     error
	Remedy  string
	Kind    error // A sentinel that the error also matches, or nil.
}

func (e *Explained) Error() string { return fmt.Sprintf("%s: %v; %s", e.Meaning, e.Err, e.Remedy) }

func (e *Explained) Unwrap() error { return e.Err }

func (e *Explained) Is(target error) bool { return target == e.Kind }

// Quoting is an error that contains the text of another, but must not match it.
type Quoting interface {
	error
	Quoted() error
}
