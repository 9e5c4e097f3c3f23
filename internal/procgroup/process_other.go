//go:build !linux

package procgroup

// AncestorEnvironments cannot tell on these systems.
func AncestorEnvironments() [][]string { return nil }
