package shard

import (
	"context"
	"math"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model"
)

// exclusions are the series of the head or of a block that match a selection, but are not known to be visible. The
// lists are sorted.
type exclusions struct {
	all       []uint32 // may also have other series; must not be modified
	uncertain []uint32 // a subset of all
}

func (e *exclusions) add(id uint32, state visibility) {
	if state != visible {
		e.all = append(e.all, id)
	}
	if state == uncertain {
		e.uncertain = append(e.uncertain, id)
	}
}

func (e *exclusions) bytes() int { return matchBytes * (cap(e.all) + cap(e.uncertain)) }

// blockExclusions must be called within readIndex.
func (sel *Selection) blockExclusions(ctx context.Context, b *liveBlock) (excluded exclusions, _ error) {
	if sel.coversBlock(b) && !sel.hidesSeries() {
		return excluded, nil
	}

	var ords []uint32
	var err error
	matches := math.MaxInt
	if len(sel.matchers) > 0 {
		if ords, err = sel.matchBlock(ctx, b); err != nil {
			return excluded, err
		}
		matches = len(ords)
	}
	filter, err := sel.newBlockFilter(ctx, b, matches)
	if err != nil {
		return excluded, err
	}
	defer filter.close()

	if deleted, ok := filter.onlyHidden(); ok {
		return exclusions{all: deleted}, nil
	}
	if len(sel.matchers) == 0 {
		if ords, err = b.r.WithContext(ctx).All(); err != nil {
			return excluded, err
		}
	}

	for batch := range slices.Chunk(ords, takeBatch) {
		if ctx.Err() != nil {
			return excluded, context.Cause(ctx)
		}
		for _, ord := range batch {
			state, err := filter.visibilityOf(ord)
			if err != nil {
				return excluded, err
			}
			excluded.add(ord, state)
		}
	}
	return excluded, nil
}

// headActivity spares a selection of all series from checking those that were active in an earlier one. An active
// generation only grows, and no delete applies to it. A cached headActivity is immutable.
type headActivity struct {
	version, ended uint64 // of the snapshot; it is valid while they stay the same
	applied        uint64

	// Each series below end that is not in others has an active generation. These all start at or before common.MaxT,
	// and end at or after common.MinT.
	end    uint32
	others []uint32
	common model.TimeRange
}

// appliesTo reports whether the active series are visible in a selection.
func (a *headActivity) appliesTo(sel *Selection) bool {
	l := sel.snapshot
	isCurrent := a.version == l.version && a.ended == l.ended && a.applied <= sel.applied
	overlaps := sel.minT <= a.common.MinT && a.common.MaxT <= sel.maxT
	return isCurrent && overlaps && sel.retention == nil && int(l.end-a.end) <= l.byNo.held
}

// headExclusions returns those of the head.
func (sel *Selection) headExclusions(ctx context.Context) (excluded exclusions, err error) {
	cache, key, l := sel.q.opts.IndexCache, sel.q.derivedKey(derivedHeadActivity, 0), sel.snapshot
	activity := &headActivity{version: l.version, ended: l.ended, applied: sel.applied, end: l.end,
		common: model.TimeRange{MinT: math.MaxInt64, MaxT: math.MinInt64}}

	var unchecked []uint32
	if known, _ := cache.Derived(key).(*headActivity); known != nil && len(sel.matchers) == 0 && known.appliesTo(sel) {
		activity.common = known.common
		unchecked = appendRange(slices.Clip(known.others), known.end, l.end)
	} else if unchecked, err = sel.matchHead(ctx); err != nil {
		return excluded, err
	}

	for batch := range slices.Chunk(unchecked, takeBatch) {
		if ctx.Err() != nil {
			return excluded, context.Cause(ctx)
		}
		sel.checkActivity(batch, activity, &excluded)
	}

	if len(sel.matchers) == 0 {
		cache.PutDerived(key, activity, int(unsafe.Sizeof(*activity))+matchBytes*cap(activity.others))
	}
	return excluded, nil
}

// checkActivity adds some series of the head to an activity and to the exclusions.
func (sel *Selection) checkActivity(numbers []uint32, activity *headActivity, excluded *exclusions) {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()

	var room [2]headSpan
	for _, no := range numbers {
		spans, _ := sel.snapshot.spansLocked(room[:0], no)
		excluded.add(no, sel.visibilityOfSpans(spans))

		newest := spans[max(0, len(spans)-1):]
		if sel.visibilityOfSpans(newest) != visible || newest[0].to != math.MaxUint64 {
			activity.others = append(activity.others, no)
			continue
		}
		activity.common.MinT = min(activity.common.MinT, newest[0].maxT)
		activity.common.MaxT = max(activity.common.MaxT, newest[0].minT)
	}
}

// appendRange appends the numbers in [from, to).
func appendRange(dst []uint32, from, to uint32) []uint32 {
	dst = slices.Grow(dst, int(to-from))
	for no := from; no < to; no++ {
		dst = append(dst, no)
	}
	return dst
}
