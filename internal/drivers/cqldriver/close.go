package cqldriver

import (
	"context"
	"time"

	"github.com/gocql/gocql"
)

// maxCloseWait is far more than a session needs if it has nothing to wait for.
const maxCloseWait = time.Second

// Close closes sessions in the background, and waits for that until ctx ends or maxCloseWait has passed.
//
// Session.Close closes the pooled connections at once. It then waits while the control connection tries each node in turn, and it
// can deadlock with a refresh of the ring (CASSGO-41).
func Close(ctx context.Context, sessions ...*gocql.Session) {
	ctx, cancel := context.WithTimeout(ctx, maxCloseWait)
	defer cancel()
	closed := make(chan struct{}, len(sessions))
	for _, session := range sessions {
		go func() {
			session.Close()
			closed <- struct{}{}
		}()
	}
	for range sessions {
		select {
		case <-closed:
		case <-ctx.Done():
		}
	}
}
