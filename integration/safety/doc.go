// Package safety tests the promises and assumptions of docs/safety.md on real servers.
package safety
