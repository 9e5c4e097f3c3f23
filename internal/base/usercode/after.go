package usercode

import "time"

// After calls f after a delay, unless stop is called first. It recovers a panic of f, which would end the program. Call stop once;
// it waits for a running f.
func After(delay time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		defer close(done)
		_ = Recover(func() error {
			f()
			return nil
		})
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}
