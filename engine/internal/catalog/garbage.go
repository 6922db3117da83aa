package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// maxClockAhead is how far the time in a key may be ahead of the object store's clock and still count.
const maxClockAhead = 24 * time.Hour

// written returns when an object was written, by the later of the two clocks. It ignores a writer's
// clock that was far ahead, because the object would never expire.
func (o *Object) written() int64 {
	if o.Time-o.Modified > maxClockAhead.Milliseconds() {
		return o.Modified
	}
	return max(o.Time, o.Modified)
}

// Expiry determines which objects of a store are still needed.
type Expiry struct {
	catalog *Catalog
	// oldest restores the oldest point that is kept. Everything that was written after that point is
	// kept too. If it is nil, no backup expires.
	oldest *Plan
}

// LoadExpiry reads what is needed to expire the backups that are older than keep, by both now and the
// object store's clock. If keep is 0, no backup expires. It fails if a state cannot be read, unless a
// later one has replaced it.
func LoadExpiry(ctx context.Context, s objstore.Store, l Listing, now int64, keep time.Duration, cache *StateCache) (*Expiry, error) {
	horizon := min(now, l.Newest()) - keep.Milliseconds()
	// Later segments are kept in any case, so they need not be read.
	old := slices.DeleteFunc(slices.Clone(l.Of(bucket.KindLog)), func(o Object) bool { return keep == 0 || o.written() > horizon })
	c, err := load(ctx, s, l, old, cache)
	if err != nil {
		return nil, err
	}
	e := &Expiry{catalog: c}
	for _, o := range l.Of(bucket.KindState) {
		if err := c.unreadable[o.Key]; err != nil && (o.Seq >= e.generation(o.Shard) || errors.Is(err, model.ErrVersion)) {
			return nil, fmt.Errorf("a state cannot be read: %w", err)
		}
	}
	if keep == 0 {
		return e, nil
	}
	for _, r := range slices.Backward(c.Ranges()) {
		if e.oldest, err = c.At(min(r.To, horizon)); err == nil {
			break
		}
	}
	return e, nil
}

// Problems returns the problems of the objects that were read.
func (e *Expiry) Problems() []Problem { return e.catalog.Problems }

// Garbage returns the objects that are not needed, in an order in which they can be deleted: after any
// number of deletions, each remaining state is complete.
//
// An expired state for which deletable returns false counts as needed, with everything that it needs.
// inUse reports whether a replica needs a tier object.
func (e *Expiry) Garbage(deletable, inUse func(bucket.Key) bool) (garbage Listing) {
	c := e.catalog
	needed := map[bucket.Key]bool{}
	for _, o := range c.Listing.Of(bucket.KindState) {
		if e.expired(&o) && deletable(o.Key) {
			garbage = append(garbage, o)
		} else {
			needed[o.Key] = true
			c.keepPossibleReferences(o.Key, needed)
		}
	}
	for _, states := range c.states {
		for _, st := range states {
			for _, ref := range st.refs {
				key := ref.Value().key
				needed[key] = needed[key] || needed[st.Key]
			}
		}
	}
	if e.oldest != nil {
		garbage = slices.Concat(garbage, e.expiredMetas(deletable), e.expiredSegments(needed))
	}
	for _, o := range c.Listing.Of(bucket.KindFile) {
		if !needed[o.Key] && o.Seq < e.generation(o.Shard) { // others may belong to an upload in progress
			garbage = append(garbage, o)
		}
	}
	for _, o := range c.Listing.Of(bucket.KindTier) {
		if !needed[o.Key] && !inUse(o.Key) {
			garbage = append(garbage, o)
		}
	}
	return slices.DeleteFunc(garbage, func(o Object) bool { return !deletable(o.Key) })
}

// keepPossibleReferences adds the objects to which a state can refer, if it is unreadable. It may yet be
// retrieved from an archive or from an earlier version.
func (c *Catalog) keepPossibleReferences(state bucket.Key, needed map[bucket.Key]bool) {
	if c.unreadable[state] == nil {
		return
	}
	for _, o := range c.Listing {
		if o.Kind == bucket.KindFile && o.Shard == state.Shard && o.Seq <= state.Seq || o.Kind == bucket.KindTier && o.Seq <= state.Index {
			needed[o.Key] = true
		}
	}
}

// generation returns the highest generation of a shard's states, or 0 if there is none.
func (e *Expiry) generation(shard int) uint64 {
	if states := e.catalog.states[shard]; len(states) > 0 {
		return states[len(states)-1].Seq
	}
	return 0
}

func (e *Expiry) expired(state *Object) bool {
	return e.oldest != nil && state.written() < e.oldest.Point && state.Seq < e.generation(state.Shard) &&
		!slices.ContainsFunc(e.oldest.Shards, func(p ShardPlan) bool { return p.State.Key == state.Key })
}

// expiredMetas returns a prefix of the Metas, because a missing one in the middle would go unnoticed. The prefix
// ends before the bases of all remaining increments.
func (e *Expiry) expiredMetas(deletable func(bucket.Key) bool) Listing {
	metas := e.catalog.Listing.Of(bucket.KindMeta)
	end := slices.IndexFunc(metas, func(o Object) bool {
		return o.Key == e.oldest.Meta.Key || o.written() >= e.oldest.Point || !deletable(o.Key)
	})
	bases := basePositions(metas)
	for i := len(metas) - 1; i >= end; i-- {
		if bases[i] != noBase {
			end = min(end, bases[i])
		}
	}
	return metas[:end]
}

// expiredSegments returns the old segments whose entries all kept states include.
func (e *Expiry) expiredSegments(kept map[bucket.Key]bool) (expired Listing) {
	lowest := make([]uint64, e.catalog.Layout.Shards) // the lowest index of a kept state, or 0 if there is none
	for shard := range lowest {
		if states := slices.DeleteFunc(e.catalog.statesOf(shard), func(st *state) bool { return !kept[st.Key] }); len(states) > 0 {
			lowest[shard] = slices.MinFunc(states, func(a, b *state) int { return cmp.Compare(a.Index, b.Index) }).Index
		}
	}
	ends := map[*Segment]bool{}
	for _, p := range e.oldest.Shards {
		ends[p.end.Segment] = true
	}
	needed := func(c bucket.Section) bool { return c.Last > lowest[c.Shard] && c.First <= c.Last }
	for _, s := range e.catalog.Segments {
		if s.written() < e.oldest.Point && !ends[s] && !slices.ContainsFunc(s.Header.Sections, needed) {
			expired = append(expired, s.Object)
		}
	}
	return expired
}
