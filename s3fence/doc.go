// Package s3fence fences writes to an object store that has Amazon S3's conditional PutObject. It takes tenures from any
// backend, and is a module of its own so that other users do not depend on the AWS SDK.
//
// A fence has a name, a small state and a set of named objects. One head object lists them and holds the token. An owner
// calls [Fence.TakeOver], streams data with [Writer.Upload], and publishes it with [Writer.Write], which replaces the head
// in one conditional request. A former owner's write fails with a [fence.StaleError]. [Read] needs no tenure, and sees only
// committed objects. [Writer.CleanUp] deletes the others.
//
// Never write or delete the keys under Config.Prefix yourself. docs/guides/s3.md in the repository is the guide.
//
// The policy in docs/reference/fences.md keeps an owner from deleting a head. A directory bucket needs only
// s3express:CreateSession, which cannot prevent that. Restrict readers there to the s3express:SessionMode ReadOnly.
package s3fence
