// Package monitoring tests what an operator sees of services on real servers: their logs, and the dashboard's queries in a real
// Prometheus. The dashboard's test needs prometheus in PATH.
package monitoring
