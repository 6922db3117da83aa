package model

// Layout assigns series to shards after any number of splits, by linear hashing. A store starts with
// Base shards, each of which has one range of hashes. A split moves the upper half of one shard's range
// to a new shard with the next number. Shards split in the order of their numbers, and again from 0 once
// their number has doubled. Two counts therefore describe every state, and no shard is ever renumbered.
//
// With Base 8, shard 0 splits into 0 and 8, then 1 into 1 and 9, and later 0 into 0 and 16.
type Layout struct {
	Base   int `json:"base"`   // number of shards before the first split; at least 1
	Shards int `json:"shards"` // at least Base
}

// Round returns the number of shards after the last completed doubling.
func (l Layout) Round() int {
	n := l.Base
	for 2*n <= l.Shards {
		n *= 2
	}
	return n
}

// ShardOf returns the shard of a series hash. Without splits, it equals the function ShardOf.
func (l Layout) ShardOf(hash uint64) int {
	if l.Shards == l.Base {
		return ShardOf(hash, l.Base)
	}
	round := l.Round()
	position, shard := ShardOf(hash, 2*round), 0
	for n := round; n >= l.Base; n, position = n/2, position/2 {
		shard += position % 2 * n
	}
	if shard += position; shard >= l.Shards {
		return shard - round
	}
	return shard
}

// Parent returns the shard whose split creates the given one, which must be at least Base.
func (l Layout) Parent(shard int) int { return shard - Layout{l.Base, shard}.Round() }

// LastSplit returns the number of shards after the last split that created or divided a shard, or 0 if
// there was none. A shard has the same series in all layouts for which this number is the same.
func (l Layout) LastSplit(shard int) (shards int) {
	if shard >= l.Base {
		shards = shard + 1
	}
	for n := l.Base; shard+n < l.Shards; n *= 2 {
		if n > shard {
			shards = shard + n + 1
		}
	}
	return shards
}

// Share returns n if a shard has 1/n of all hashes.
func (l Layout) Share(shard int) int {
	round := l.Round()
	if shard >= round || shard+round < l.Shards {
		return 2 * round
	}
	return round
}

// Family returns all shards in an order in which each directly precedes those that were split from it.
func (l Layout) Family() []int {
	order := make([]int, 0, l.Shards)
	var visit func(shard int)
	visit = func(shard int) {
		order = append(order, shard)
		for n := l.Round(); n >= l.Base && n > shard; n /= 2 {
			if shard+n < l.Shards {
				visit(shard + n)
			}
		}
	}
	for shard := range l.Base {
		visit(shard)
	}
	return order
}
