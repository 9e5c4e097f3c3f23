// Package healing runs Workers, sinks and shard sets through outages and deploys, beside programs without Tenure.
package healing
