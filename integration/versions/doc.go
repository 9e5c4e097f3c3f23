// Package versions tests every supported server version on a single node.
package versions
