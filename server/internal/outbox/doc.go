// Package outbox turns the results of an alerting rule into webhook messages.
//
// An Outbox compares the alerts of each evaluation with the stored state, which has the alerts that the receiver knows.
// It writes the new state and the messages in one change of the metadata store, conditional on the revision of the
// previous state. Each transition is therefore queued once, across restarts and failovers, and a transition that cannot be
// stored is found again by the next evaluation. Package webhook delivers the messages.
// server/webhook/FORMAT.md describes the records.
//
// An Outbox is not safe for concurrent use. Any number of them can use the same records.
package outbox
