// Package journal tests cassandra.Journal on real servers.
package journal
