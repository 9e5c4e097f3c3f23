// Package shardhttp serves each HTTP request on the owner of its key's shard.
//
// Every member of a set serves a handler from [NewHandler], and publishes its server's address as shard.Config.Address:
// host:port, or a URL such as https://host:port. Any member then accepts any request. It runs the request if it owns the
// shard, and forwards it otherwise. A process that is not a member forwards with [NewProxy].
//
// Set [Config].Serial if requests write, so that the requests for one key run one at a time.
//
// # Resending
//
// A request waits while its shard moves or loads, for up to [Config].MaxWait. It is sent again only if it certainly did
// not run: no connection was made, or the receiver refused it. This holds for every method, including GET. A forwarded
// request is never forwarded further, so stale routes cannot form a loop.
//
// If an owner stops answering, a forward to it ends about two seconds after the routes show that it has lost the shard.
// While it keeps the shard, only the request's context ends the forward.
//
// # Status codes
//
//	503       The request did not run. The response has Retry-After, and the client can send the request again.
//	502, 504  The request may have run. The connection to the owner failed, the owner lost the shard without
//	          answering, or the function returned an ownership.ErrUnknown or a cassandra.ErrNotVisible.
//	500       The function returned another error, or Key consumed the body.
//	400, 413  The body could not be read, or is too large. The request did not run.
//	421       A receiver refuses a forwarded request. Clients do not see this.
//
// The responses contain no error text; see [Config].OnError. A function's own response is passed on unchanged, so the
// function must not answer 503 after it has had an effect.
//
// # What the owner receives
//
// The owner receives the Host, path and query that the client sent, even under [http.StripPrefix], so all processes must
// serve the same paths. End-to-end headers, including X-Forwarded-For, are unchanged. Trailers, streamed responses and
// protocol upgrades are passed on. RemoteAddr and TLS describe the forwarding process, and middleware around the handler
// runs in both processes.
//
// A body of up to 1 MiB is read into memory before it is forwarded, so full-duplex requests are not supported. A larger
// body is streamed once the owner starts to read it. If it cannot be sent again after a refusal, the answer is 503.
// [Config].Serial has other rules for bodies and responses.
//
// # Streams
//
// A move waits for the shard's running requests, so the handler ends a stream when its shard moves or reloads. The client must reconnect.
//
//   - Server-sent events and hijacked connections, such as WebSockets, have their context cancelled at once. A hijacked connection is
//     wrapped, and its method NetConn returns the original.
//   - Any other response that was flushed without a Content-Length gets a second to finish, and is then cancelled and aborted.
//   - Half a second after the cancellation, reads and writes fail. Close a WebSocket before that, or its client sees the code 1006.
//
// A long poll looks like a slow request, so it must wait under [shard.UntilMove].
//
// When the member cancels any other request, its blocked reads and writes fail too. All this needs the connection's deadlines, so
// the ResponseWriter of a middleware must embed the original or have Unwrap; see [http.ResponseController].
//
// # Shutdown
//
// Call Drain on the member, then Shutdown on the server, then Close on the member. Drain waits about a second for the other
// processes to stop forwarding to this one, so that Shutdown closes no connection that they are about to use. Shutdown ends the
// streams that this process forwards. A request that cannot get its shard before the deadline of Drain gets a 503, and any other
// that is still open shortly before it is ended. A proxy has no Drain, so keep long polls shorter than the deadline of its Shutdown.
//
// The handler does not limit how many requests run or wait. A move waits for the running ones for only Timing.Drain, so
// bound any queue inside the function.
package shardhttp
