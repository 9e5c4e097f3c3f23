// Package supervise retries the failing work of shard sets, Workers and sinks, and decides when a shard should run on another
// member. A partition is a shard here.
//
// A member refuses a shard by giving it up and saying so in its report. Moving shards must never leave a service worse off than a
// consumer that retries in place. So a shard moves only on evidence that another member succeeds:
//
//  1. Work that fails is retried where it is, at least once a second. A shard that fails while all other shards succeed backs off
//     to 30 s.
//  2. A shard is failing when it has had work and no success for 3 s. Its member then publishes a numbered question, which asks the other
//     members whether their work succeeds. A member answers when work that began after the question has succeeded, unless one of its own
//     shards has only just begun or ceased to fail.
//  3. A member refuses nothing in the 10 s after its question. If none of its own work has succeeded by then, it refuses all its failing
//     shards when another member has answered, unless others are failing too.
//  4. If the evidence is weaker, the member refuses only one shard, as a probe. It does so if other members are failing too, if its own
//     other shards succeed, or if the other members can only reply that they are idle. It refuses its remaining failing shards when rule
//     3 applies, or if the probe's next owner does not report the probe as failing. A shard that another member refuses is never chosen
//     as the probe.
//  5. After a refusal the member is in backoff: it gets no shards for 30 s. Then it gets one more shard, which is called the slow start.
//     A success of its work ends the backoff and the slow start. A refusal after the backoff has ended doubles the next backoff, up to 2
//     minutes. The backoff is counted from the time at which the next owners have loaded the refused shards.
//
// A partition succeeds with each commit or write. A shard's work succeeds when it returns nil, or has run for 6 s plus 1.5 times as
// long as its last failure took. It also fails while its calls hang; see calls.go.
//
// A member also refuses a shard at once if its work gives the shard up, or ignores its cancellation, or if the member's session
// keeps expiring while those of the others do not. Package plan moves the refused shards.
//
// The questions and answers are part of each member's [Report], which the backends exchange. They need no common clock. While
// no shard is failing, the reports do not change.
//
// Crashes cannot be reported, so packages probation and quarantine handle them.
package supervise
