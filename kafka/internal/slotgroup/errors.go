package slotgroup

import "errors"

// ErrNotAssigned is exported and documented by package kafka.
var ErrNotAssigned = errors.New("the group has not assigned the slot to this process (for locks that any process can take, set neither Slots nor Topics)")

// ErrTokenObsolete ends a tenure whose claims log was replaced, or whose token is below the log's base.
var ErrTokenObsolete = errors.New("the resource must be claimed again with a higher token")
