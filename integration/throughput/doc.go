// Package throughput has the benchmarks of a transactional kafka.Worker beside franz-go's GroupTransactSession.
package throughput
