package engine

import (
	"container/list"
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// fewOrdered is the number of series up to which sorting is faster than using the cache.
const fewOrdered = 64

// orderBytes is the approximate size of an order without its key and its lists.
const orderBytes = 256

// orders caches the sort order of selected series, because sorting is a large part of a query over many
// series, and rules and dashboards select nearly the same ones each time. It is safe for concurrent use.
type orders struct {
	maxBytes int // guarded by mu after the first use
	mu       struct {
		sync.Mutex
		of    map[string]*list.Element // of *order, by orderKey
		used  list.List                // the most recently used first
		bytes int
	}
}

// order describes the series of one selection. It is immutable.
type order struct {
	key   string
	hash  uint64  // of their keys, in the order in which the shards returned them
	at    []int32 // their indexes in that order, sorted by labels
	bytes int

	sorted []uint64 // their fingerprints, sorted by labels; set only for a repeated request
}

// orderKey identifies the requests that select nearly the same series.
func (p *part) orderKey(req *model.SelectRequest) string {
	key := []byte{byte(bits.Len64(uint64(req.MaxT - req.MinT)))}
	for _, s := range p.shards {
		key = binary.AppendUvarint(key, uint64(s.ID())+1)
	}
	for _, m := range req.Matchers {
		key = append(key, 0, byte(m.Type))
		key = append(key, m.Name...)
		key = append(key, 0)
		key = append(key, m.Value...)
	}
	return string(key)
}

// order returns the indexes of all, the series of request k, sorted by their labels.
func (p *part) order(parts [][]*shard.Selection, k int, req *model.SelectRequest, all []model.Series) []int32 {
	if len(all) <= fewOrdered {
		return model.Order(all)
	}
	x := &order{key: p.orderKey(req)}
	for _, sels := range parts {
		x.hash = sels[k].HashKeys(x.hash)
	}

	earlier := p.db.orders.get(x.key)
	switch {
	case earlier == nil:
		x.at = model.Order(all)
	case earlier.hash != x.hash || len(earlier.at) != len(all):
		x.at = updateOrder(earlier.sorted, all)
	default:
		return earlier.at
	}

	if req.Repeated {
		x.sorted = make([]uint64, len(all))
		for i, at := range x.at {
			x.sorted[i] = all[at].Fingerprint()
		}
	}
	x.bytes = orderBytes + len(x.key) + 4*len(x.at) + 8*len(x.sorted)
	p.db.orders.put(x)
	return x.at
}

// insertedShare is the inverse of the share of new series above which sorting all series is faster than inserting them.
const insertedShare = 16

// updateOrder is model.Order for series of which most have a fingerprint in sorted. It compares only the keys that
// it needs to insert the others.
func updateOrder(sorted []uint64, all []model.Series) []int32 {
	if len(sorted) == 0 {
		return model.Order(all)
	}
	remaining, inserted := partition(sorted, all)
	if len(inserted) > len(all)/insertedShare {
		return model.Order(all)
	}
	compare := func(i int32, key []byte) int { return model.CompareKeys(all[i].Key(), key) }
	slices.SortFunc(inserted, func(a, b int32) int { return compare(a, all[b].Key()) })
	at := make([]int32, 0, len(all))
	for _, i := range inserted {
		before, _ := slices.BinarySearchFunc(remaining, all[i].Key(), compare)
		at = append(at, remaining[:before]...)
		at = append(at, i)
		remaining = remaining[before:]
	}
	return append(at, remaining...)
}

// partition returns the indexes of the series whose fingerprints are in sorted, in that order, and those of the others.
func partition(sorted []uint64, all []model.Series) (remaining, added []int32) {
	fingerprints := make([]uint64, len(all))
	slots := make([]int32, 2<<bits.Len(uint(len(all)))) // a hash table of indexes, plus 1
	mask := uint64(len(slots) - 1)
	for i, s := range all {
		fingerprints[i] = s.Fingerprint()
		at := fingerprints[i]
		for slots[at&mask] != 0 {
			at++
		}
		slots[at&mask] = int32(i + 1)
	}
	found := make([]bool, len(all))
	remaining = make([]int32, 0, len(all))
	for _, fingerprint := range sorted {
		for at := fingerprint; slots[at&mask] != 0; at++ {
			if i := slots[at&mask] - 1; fingerprints[i] == fingerprint && !found[i] {
				found[i] = true
				remaining = append(remaining, i)
				break
			}
		}
	}
	for i := range all {
		if !found[i] {
			added = append(added, int32(i))
		}
	}
	return remaining, added
}

func (o *orders) get(key string) *order {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.mu.of[key]
	if at == nil {
		return nil
	}
	o.mu.used.MoveToFront(at)
	return at.Value.(*order)
}

// put replaces the order with the same key. It does not keep one that is too large.
func (o *orders) put(x *order) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.of == nil {
		o.mu.of = map[string]*list.Element{}
	}
	if at := o.mu.of[x.key]; at != nil {
		o.dropLocked(at)
	}
	if x.bytes > o.maxBytes/2 {
		return
	}
	o.mu.of[x.key] = o.mu.used.PushFront(x)
	o.mu.bytes += x.bytes
	o.evictLocked()
}

// resize changes the maximum size, and evicts the orders that exceed it.
func (o *orders) resize(maxBytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.maxBytes = max(0, maxBytes)
	o.evictLocked()
}

func (o *orders) evictLocked() {
	for o.mu.bytes > o.maxBytes {
		o.dropLocked(o.mu.used.Back())
	}
}

func (o *orders) dropLocked(at *list.Element) {
	x := o.mu.used.Remove(at).(*order)
	delete(o.mu.of, x.key)
	o.mu.bytes -= x.bytes
}

// size returns how many bytes the orders take.
func (o *orders) size() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return int64(o.mu.bytes)
}
