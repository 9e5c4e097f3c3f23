package ctxutil

import "context"

// Checking returns child with an Err that asks parent first. child must end with parent. That keeps a property of a tenure's
// context: its Err reads the clock, so work that was frozen stops at once.
func Checking(child, parent context.Context) context.Context { return checking{child, parent} }

type checking struct {
	context.Context
	parent context.Context
}

func (c checking) Err() error {
	if c.parent.Err() != nil {
		<-c.Done()
	}
	return c.Context.Err()
}
