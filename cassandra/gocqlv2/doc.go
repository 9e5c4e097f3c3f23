// Package gocqlv2 lets a service on github.com/apache/cassandra-gocql-driver/v2 use package cassandra.
package gocqlv2
