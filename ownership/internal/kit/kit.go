// Package kit has the key type that restricts some functions to this module's test helpers.
package kit

// Key opens methods that exist for package memory's test kit. Nobody outside
// this module can name it, so nobody outside can call them.
type Key struct{}
