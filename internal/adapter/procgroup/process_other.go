//go:build !linux

package procgroup

// Ancestors cannot tell on these systems.
func Ancestors() []Ancestor { return nil }
