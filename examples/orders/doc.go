// Package orders is the code of docs/guides/service.md: a leader, order locks, a job and a shard set in one service.
package orders
