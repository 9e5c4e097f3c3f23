// Package cli tests the tenure command, the documented permissions and the alert rules on real servers.
package cli
