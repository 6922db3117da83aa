package engine

import (
	"slices"
	"sync"

	"github.com/strandline-db/strandline/engine/internal/shardset"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// appender holds the buffers of one Append, and turns a batch into one operation per shard.
type appender struct {
	set     *shardset.Set
	layout  model.Layout   // by which the items are routed
	items   [][]shard.Item // by shard
	ops     []shard.Op     // by shard
	commits []Op
}

func newAppender(set *shardset.Set) *appender {
	a := &appender{set: set}
	a.reset(set.Layout())
	return a
}

func (a *appender) reset(l model.Layout) {
	if a.layout != l {
		a.layout, a.items, a.ops = l, make([][]shard.Item, l.Shards), make([]shard.Op, l.Shards)
	}
	for i := range a.items {
		clear(a.items[i])
		a.items[i] = a.items[i][:0]
		a.ops[i].Reset()
	}
	clear(a.commits)
	a.commits = a.commits[:0]
}

// appenders is a pool of *appender. One whose commit may still be running is not returned to it.
type appenders struct{ sync.Pool }

// routeAll assigns the valid series of a batch to their shards as pending items.
func (a *appender) routeAll(b *model.Batch, res *model.AppendResult) {
	perShard := len(b.Series) / len(a.items)
	for k := range a.items {
		a.items[k] = slices.Grow(a.items[k], perShard+perShard/8)
	}
	for i := range b.Series {
		if err := b.CheckSeries(i); err != nil {
			res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: err})
			continue
		}
		a.route(b, i)
	}
}

func (a *appender) route(b *model.Batch, series int) {
	key := b.Series[series].Key
	var hash uint64
	if ref := b.Ref(series, key); ref != nil {
		hash = ref.Hash()
	} else {
		hash = model.HashKey(key)
	}
	k := a.set.Place(a.layout, key, hash)
	a.items[k] = append(a.items[k], shard.Item{Series: series, Hash: hash, Key: key})
}

// reroute distributes the pending items by a newer layout.
func (a *appender) reroute(l model.Layout) {
	items := slices.Concat(a.items...)
	a.reset(l)
	for _, it := range items {
		k := a.set.Place(l, it.Key, it.Hash)
		a.items[k] = append(a.items[k], it)
	}
}

// without removes series from the pending items. The others must be encoded again.
func (a *appender) without(refused map[int]error) {
	for k := range a.items {
		a.items[k] = slices.DeleteFunc(a.items[k], func(it shard.Item) bool { return refused[it.Series] != nil })
		a.ops[k].Reset()
	}
}

func (a *appender) pending() bool {
	return slices.ContainsFunc(a.items, func(is []shard.Item) bool { return len(is) > 0 })
}

// deferStarts leaves the unknown start timestamps of deltas to the leader of each shard.
func (a *appender) deferStarts(leads func(shard int) bool) {
	for k := range a.ops {
		a.ops[k].DeferStarts = len(a.items[k]) > 0 && !leads(k)
	}
}

// encode turns the pending items into one operation per shard. Series with unusual label bytes are converted to
// canonical form, which may belong to another shard.
func (a *appender) encode(b *model.Batch, lim *shard.Limits, res *model.AppendResult) {
	var canon []shard.Item
	for k, s := range a.set.All()[:len(a.ops)] {
		for _, it := range s.Encode(&a.ops[k], b, a.items[k], lim) {
			key, err := model.CanonicalKey(nil, it.Key)
			if err != nil {
				res.Rejected = append(res.Rejected, model.Rejection{Series: it.Series, Err: err})
				continue
			}
			it.Key, it.Hash = key, model.HashKey(key)
			canon = append(canon, it)
		}
	}
	for _, it := range canon {
		k := a.set.Place(a.layout, it.Key, it.Hash)
		a.set.All()[k].Encode(&a.ops[k], b, []shard.Item{it}, lim)
	}
}

// seriesLimit returns a shard's series limit. While only some shards are split, these get half of the limit.
func (a *appender) seriesLimit(shard, limit int) int {
	if limit < historyLimit && a.layout.Share(shard) > a.layout.Round() {
		return (limit + 1) / 2
	}
	return limit
}

// finish turns the operations into a.commits, and returns their size in bytes.
func (a *appender) finish(lim *shard.Limits) (size int) {
	a.commits = a.commits[:0]
	for k := range a.ops {
		if !a.ops[k].Empty() {
			a.commits = append(a.commits, Op{Shard: k, Bytes: a.ops[k].Bytes(&shard.Limits{MaxSeries: a.seriesLimit(k, lim.MaxSeries)})})
			size += len(a.commits[len(a.commits)-1].Bytes)
		}
	}
	return size
}

// countStored adds the results to res. Series that must be resent with their labels become pending again.
func (a *appender) countStored(lim *shard.Limits, res *model.AppendResult) {
	for k := range a.items {
		a.items[k] = a.items[k][:0]
	}
	for i := range a.commits {
		c := &a.commits[i]
		res.Applied = append(res.Applied, model.ShardIndex{Shard: c.Shard, Index: c.Index})
		own := *lim
		if c.FullNode != "" {
			own.SeriesErr = fullNodeError(c.FullNode)
		}
		a.items[c.Shard] = append(a.items[c.Shard], a.ops[c.Shard].Outcome(&c.Result, &own, res)...)
	}
	for k := range a.ops {
		if a.ops[k].Empty() {
			res.Rejected = append(res.Rejected, a.ops[k].Rejected...)
		}
		a.ops[k].Reset()
	}
}
