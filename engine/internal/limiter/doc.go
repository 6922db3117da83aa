// Package limiter rejects new series that exceed a limit per metric, per selector or on memory.
//
// These limits need the counts of all shards, or differ between replicas, so they are checked before a write is
// logged. The package only reads the shards, and stores one value in the WAL. A Limiter is safe for concurrent use.
//
// Reserves admits a bounded number of series beyond all limits, for the kinds in model.ReserveUse. The historical series
// of imports are counted separately from the active ones, and have their own memory.
package limiter
