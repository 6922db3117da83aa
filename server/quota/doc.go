// Package quota bounds what each user and token may use, so that one that floods the server leaves
// the others alone. In come requests with who sends them and that one's Limits; out comes whether they
// are served.
//
// Requests, samples a second and reads at a time are judged before a request is read (Begin). Who
// rests may then use ten seconds' worth at once. Samples are paid for afterwards (Stored): who has
// stored more waits until time has made up for it. Active series and the samples of a query show only
// while a request is served: handlers work in its Context, and store by Append. wait.go
// slows down who does not heed refusals.
//
// Each node of a cluster counts for itself, in memory. A caller without limits has no account. Quotas
// are safe for concurrent use.
package quota
