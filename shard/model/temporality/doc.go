// Package temporality defines how the storage records whether samples are deltas. It has no state.
//
// # Samples
//
// The temporality of a sample is stored in the high bits of its start timestamp, so that it passes through
// everything that preserves start timestamps. [Record] combines the two, and [Of] and [Start] separate them.
// Code that computes with a start timestamp, or sends it to another system, must call [Start] first.
// shard/FORMAT.md describes the encoding.
//
// # Metadata
//
// The metadata also records which metrics have deltas. That lets a query skip the search for deltas in other
// metrics, and infer the temporality of samples that are [Unrecorded].
//
// Clients see the type unknown both for deltas and for untyped metrics, and a metric has one entry,
// which the latest sender replaces. The engine therefore stores up to three entries per metric:
//
//   - Senders of deltas write only the entry [DeltaKey].
//   - All other senders write the entry with the name of the metric.
//   - Senders of untyped metrics also write the entry [UntypedKey].
//
// Each team and tenant has its own three entries; see package metaowner. No write depends on an earlier one, so
// concurrent writes have the same result in any order. An entry
// of the type unknown without an [UntypedKey] is from a release that did not record temporality. Such
// releases replicate and back up the additional entries like any others.
package temporality
