package procgroup

// Ancestor is a process above this one.
type Ancestor struct {
	Environment []string // The variables with which it was started.
	SameSession bool     // It is in the session of this process.
}
