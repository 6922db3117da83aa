package shard

// derivedKind is a kind of value that reads derive from a shard and keep in Options.IndexCache. That cache bounds their
// memory, and is part of the memory budget. Keys can collide, so each value also records what it was derived from.
type derivedKind uint64

const (
	derivedHeadMatches derivedKind = iota + 1
	derivedDeletedSeries
	derivedHeadActivity
	derivedLabelCounts
)

// derivedKey returns the cache key of a value of this shard. hash identifies the value among those of its kind.
func (q *querier) derivedKey(kind derivedKind, hash uint64) uint64 {
	return combineHashes(combineHashes(uint64(kind)<<32, uint64(q.opts.ID)), hash)
}
