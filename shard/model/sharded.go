package model

import "context"

// KeyedSeries is a Series that also exposes its labels in their stored form. Key is cheaper than Labels,
// which may decode the labels on each call. Both may be called concurrently until the selection is closed.
type KeyedSeries interface {
	Series
	// Key returns the canonical key of the labels (see AppendKey). The storage owns it: it must not
	// be modified, or used after the selection is closed.
	Key() []byte
}

// ShardedReader is a Reader that can skip sorting the series of all shards by their labels. The
// function SelectSharded works with any Reader. To wrap a ShardedReader, use Wrap.
type ShardedReader interface {
	Reader
	// SelectSharded is like SelectAll, but groups the result by shard. It is safe for concurrent
	// use. The caller must close the selections.
	SelectSharded(ctx context.Context, reqs []*SelectRequest) ([]*ShardedSelection, error)
}

// ShardedSelection is a Selection grouped by shard.
type ShardedSelection struct {
	Shards []ShardSeries
	// Release, if set, releases the pinned data. Close calls it once.
	Release func()
}

// ShardSeries are the selected series of one or more shards. Label sets are unique within a
// selection.
type ShardSeries struct {
	// Shard is the shard's number, and Applied is the index of the last log entry that the
	// selection reflects. At the same index, a request has the same result on every node. If they
	// are unknown, Shard is -1 and Applied is 0.
	Shard   int
	Applied uint64
	// Series are in an unspecified order that is efficient to read. They are read like those of a
	// Selection.
	Series []KeyedSeries
}

// Len returns the number of series.
func (s *ShardedSelection) Len() int {
	n := 0
	for i := range s.Shards {
		n += len(s.Shards[i].Series)
	}
	return n
}

// Close releases the data that the selection pins, like Selection.Close.
func (s *ShardedSelection) Close() {
	if s.Release != nil {
		s.Release()
		s.Release = nil
	}
	s.Shards = nil
}

// SelectSharded selects by shard if r is a ShardedReader, and falls back to SelectAll otherwise.
func SelectSharded(ctx context.Context, r Reader, reqs []*SelectRequest) ([]*ShardedSelection, error) {
	if s, ok := r.(ShardedReader); ok {
		return s.SelectSharded(ctx, reqs)
	}
	return shardedSelections(r.SelectAll(ctx, reqs))
}

// shardedSelections converts the results of SelectAll.
func shardedSelections(sels []*Selection, err error) ([]*ShardedSelection, error) {
	if err != nil {
		return nil, err
	}
	out := make([]*ShardedSelection, len(sels))
	for i, s := range sels {
		out[i] = s.Sharded()
	}
	return out, nil
}

// Sharded converts the selection to a single unknown shard. The result takes ownership of s.
func (s *Selection) Sharded() *ShardedSelection {
	return &ShardedSelection{Shards: []ShardSeries{{Shard: -1, Series: keyed(s.Series)}}, Release: s.Close}
}

// keyed converts series to KeyedSeries, and computes the keys of those that have none.
func keyed(series []Series) []KeyedSeries {
	list := make([]KeyedSeries, len(series))
	for i, x := range series {
		k, ok := x.(KeyedSeries)
		if !ok {
			k = &withKey{x, AppendKey(nil, x.Labels())}
		}
		list[i] = k
	}
	return list
}

// withKey is a series of a Reader that has no keys.
type withKey struct {
	Series
	key []byte
}

// Key implements KeyedSeries.
func (s *withKey) Key() []byte { return s.key }
