package engine

import (
	"container/list"
	"strings"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// fewOrdered is how many series are sorted faster than it is found out how they were before.
const fewOrdered = 64

// orderBytes is the approximate size of an order without its matchers and indexes.
const orderBytes = 256

// orders remembers in which order selected series are to be put, since to sort them is a large part
// of a query over many: a dashboard selects the same ones again and again, and series seldom come
// or go. It is safe for concurrent use.
type orders struct {
	maxBytes int // guarded by mu after the first use
	mu       struct {
		sync.Mutex
		of    map[string]*list.Element // of *order, by the matchers
		used  list.List                // the last one first
		bytes int
	}
}

// order is that of series that were selected once. It is never changed.
type order struct {
	matchers string
	hash     uint64  // of their keys, in the order in which the shards returned them
	at       []int32 // their places in it, in order of labels
	bytes    int
}

// by returns the indexes of series, sorted by their labels. hash is from shard.Selection.HashKeys.
func (o *orders) by(req *model.SelectRequest, all []model.KeyedSeries, hash uint64) []int32 {
	if len(all) <= fewOrdered {
		return model.Order(all)
	}
	var text strings.Builder
	for _, m := range req.Matchers {
		text.WriteString(m.String())
		text.WriteByte(0)
	}
	if known := o.get(text.String()); known != nil && known.hash == hash && len(known.at) == len(all) {
		return known.at
	}
	x := &order{matchers: text.String(), hash: hash, at: model.Order(all), bytes: text.Len() + 4*len(all) + orderBytes}
	o.put(x)
	return x.at
}

func (o *orders) get(matchers string) *order {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.mu.of[matchers]
	if at == nil {
		return nil
	}
	o.mu.used.MoveToFront(at)
	return at.Value.(*order)
}

// put keeps an order in place of what there was, unless it takes too much.
func (o *orders) put(x *order) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.of == nil {
		o.mu.of = map[string]*list.Element{}
	}
	if at := o.mu.of[x.matchers]; at != nil {
		o.dropLocked(at)
	}
	if x.bytes > o.maxBytes/2 {
		return
	}
	o.mu.of[x.matchers] = o.mu.used.PushFront(x)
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
	delete(o.mu.of, x.matchers)
	o.mu.bytes -= x.bytes
}

// size returns how many bytes the orders take.
func (o *orders) size() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return int64(o.mu.bytes)
}
