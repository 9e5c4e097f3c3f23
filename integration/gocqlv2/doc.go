// Package gocqlv2 compares the module cassandra/gocqlv2 with plain driver v2 on real servers.
package gocqlv2
