// Package faultproxy stands between clients and servers and does to single
// requests what networks and servers do to them: answers that get lost or come
// late, connections that break before, after and within a frame, requests that
// arrive when their client has long given up, errors that hide what was done.
//
// A [Network] is one proxy before each server; all of them obey one list of
// [Rule]s. It knows the frames of a [Protocol], so a rule names what it means: an
// opcode, a statement, a table or topic, the nth of them.
// Clients need no change: gocql takes the Network as its Dialer, which maps every
// node to the proxy before it.
//
//	net, err := faultproxy.New(faultproxy.NewCQL(), "127.0.40.1:9042", "127.0.40.2:9042")
//	cluster.Dialer = net
//	lost := net.Add(faultproxy.Rule{Table: "tenure_ownership", Conditional: true, Reply: faultproxy.Drop})
//	... // one claim
//	f, err := lost.Next(ctx)
//	seen, err := f.Wait(ctx) // seen.Response.Applied: the server did it, the client does not know
//
// A [Balancer] is a plain load balancer or port-forward, which a test can take down.
//
// # What is confirmed
//
// A fault that cannot be told from one that did not happen proves nothing. So each
// request that a rule has hit is a [Firing], which tells what was seen: whether the
// request was written to the server, what the server answered ("applied", "not
// applied", an error), whether the client got that. Where a request is to reach
// the server the proxy waits for the answer before it harms the client, and it
// reads it to the end when the client has gone.
//
// # Protocols
//
// A Protocol reads frames, pairs responses with requests by a key, and describes
// both. All else is the same for every protocol. [CQL] is Cassandra's; [Kafka] is
// Kafka's, whose clients go through with
//
//	kgo.Dialer(net.DialContext)
package faultproxy
