// Package schema tests fences and journals on a real node while the schema changes.
package schema
