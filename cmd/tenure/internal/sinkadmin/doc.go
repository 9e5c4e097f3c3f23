// Package sinkadmin shows and repairs the partitions of sinks and Workers. It is the operator's half of the protocol in internal/records/sinkctl.
package sinkadmin
