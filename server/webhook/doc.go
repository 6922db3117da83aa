// Package webhook delivers small JSON messages to user-specified URLs, and retries until they are
// accepted or expire.
//
// Messages are records in a Store, which is replicated to every node of a cluster. They are sent as
// signed POST requests, one at a time and in order per subscription. The webhook of a stored rule counts
// as a subscription. A record is deleted only after
// the target responds with 2xx, so delivery is at least once, even across restarts. FORMAT.md
// describes the records, and cmd/strandline/manual/webhooks.md describes headers, body and retries.
//
// A LocalQueue delivers messages from memory in the same way, for the alerts that report a failure of the Store.
//
// Because users choose the destination, connections are restricted:
//
//  1. Only http and https URLs without credentials are allowed.
//  2. Redirects are not followed, and no proxy is used.
//  3. Every address of a host name is checked against the policy, and the connection is made to a
//     checked address.
//  4. Secrets and URL paths, which may contain secrets, are never logged or returned.
//
// A Dispatcher is safe for concurrent use. Between Start and Stop it runs one goroutine per
// subscription with pending messages. Stop waits for them to exit.
//
// Embedders may use only Verify.
package webhook
