// Package gocqlv2 lets a service on github.com/apache/cassandra-gocql-driver/v2 use packages cassandra and sink with its own
// configuration, Go types and error handling.
//
// Tenure still sends its requests through its own session of github.com/gocql/gocql. This package converts what passes between
// the service and that session:
//
//   - [ClusterConfig] converts the configuration, and refuses by name a setting that it cannot convert.
//   - [CQL], [Value] and [Values] make driver v2 encode bound values and keys, so they are stored as driver v2 stores them.
//   - [Scan] and [Into] make driver v2 decode results.
//   - [Error] makes an error match the variables and types of driver v2.
//
// The package's example is a whole program.
//
// # Settings
//
// ClusterConfig copies plain values, and ignores Metadata.CacheMode. Tenure's session calls your authenticator, dialers, address
// translator, host filter, compressor, logger, and observers of connections, frames and streams. It also calls your policies for
// conviction, reconnection and retries. As in driver v2, only idempotent queries are retried. All log messages are warnings.
//
// These settings are refused:
//
//   - A host policy that is not round-robin, DC-aware, rack-aware, token-aware or single-host-ready.
//   - QueryObserver, BatchObserver, Tracer, and the listeners in Metadata.
//   - A ProtoVersion other than 0 or 4, and a NextPagePrefetch other than 0 or 0.25.
//   - RegisteredTypes. The types in v2.GlobalTypes are used.
//   - A non-zero field that a later driver adds.
//
// The files of SslOpts are read during the conversion, and again for each connection. As in driver v2, a certificate is verified
// for the node's IP address unless ServerName is set. Unlike in driver v2, its chain is verified whenever there is a CA. The
// result can have a HostDialer for that, so change TLS and Dialer before the conversion.
//
// # Limits
//
//   - MapScan and SliceMap on Tenure's queries return the types of gocql v1. Use [Into].
//   - Driver v2 cannot parse the type of a vector that contains a frozen type, so neither session can use such a column.
//   - In the v2.HostInfo that a callback receives, RPCAddress is the address after translation, and the node is always up.
package gocqlv2
