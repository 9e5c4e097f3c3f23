package sqlfence

import "reflect"

// refuseCommits makes SQLite turn every commit on the connection into a rollback, if the driver offers a commit hook. SQLite
// returns to autocommit after ON CONFLICT ROLLBACK or a full disk, and no SQL statement can prevent or detect a later write.
func (tx *transaction) refuseCommits() { tx.commitsRefused = tx.setCommitHook(true) }

func (tx *transaction) allowCommits() {
	if tx.commitsRefused {
		tx.setCommitHook(false)
		tx.commitsRefused = false
	}
}

// setCommitHook reports whether the driver has the hook. It uses reflection because modernc.org/sqlite declares its own type
// for the callback, and this package imports no driver.
func (tx *transaction) setCommitHook(refuse bool) (found bool) {
	_ = tx.conn.Raw(func(conn any) error { // fails only if the connection is closed
		register := reflect.ValueOf(conn).MethodByName("RegisterCommitHook")
		if !register.IsValid() || register.Type().NumIn() != 1 {
			return nil
		}
		for _, hook := range []reflect.Value{reflect.ValueOf(func() int32 { return 1 }), reflect.ValueOf(func() int { return 1 })} {
			if !hook.Type().AssignableTo(register.Type().In(0)) {
				continue
			}
			if !refuse {
				hook = reflect.Zero(hook.Type())
			}
			register.Call([]reflect.Value{hook})
			found = true
		}
		return nil
	})
	return found
}
