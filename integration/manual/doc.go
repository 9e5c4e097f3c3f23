// Package manual has one short test on real servers for each promise in docs/safety.md, and for each feature of the guides. The core of .ci/run
// names them, so they must fail only for a fault:
//
//   - They use the shared clusters of three nodes.
//   - They assert no duration, and wait for conditions.
//   - A lease lasts a minute, unless it must expire. Such a test also passes if the lease ends early.
//   - They check that each injected fault has happened.
package manual
