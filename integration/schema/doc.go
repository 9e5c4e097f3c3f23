// Package schema tests fences and journals on real nodes while the schema changes.
package schema
