package shard

import (
	"context"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// visibility states whether the head or a block makes a selection return a series, as far as is known without its key.
// Postings record neither time ranges nor deletes, so whatever is derived from them depends on this.
type visibility uint8

const (
	hidden    visibility = iota // its samples are outside the range, or deleted
	uncertain                   // that depends on the deletes and retention rules that match its key
	visible
)

// isDeleted reports whether a delete has removed all samples of a part. The head may be newer than the selection.
func (sel *Selection) isDeleted(p headSpan) bool { return p.deleted && p.to <= sel.applied }

// mayHideHeadUpTo reports whether a delete or a retention rule may apply to a generation that ends at a log index. A
// delete ends the generations that it affects, so none applies to the active one.
func (sel *Selection) mayHideHeadUpTo(to uint64) bool {
	return sel.retention != nil || sel.deletes != nil && to <= sel.deletes.last()
}

// visibilityOfSpans returns the visibility of a series in the head.
func (sel *Selection) visibilityOfSpans(spans []headSpan) visibility {
	result := hidden
	for _, p := range spans {
		minT, maxT := sel.keeps.span(p.to, sel.minT, sel.maxT)
		switch {
		case p.maxT < minT || p.minT > maxT || sel.isDeleted(p):
		case sel.mayHideHeadUpTo(p.to):
			result = uncertain
		default:
			return visible
		}
	}
	return result
}

// readHeadItems appends the label names or values that read finds in the keys of the visible series among some of the
// head. It appends the uncertain series to unchecked.
func (sel *Selection) readHeadItems(items []string, unchecked, numbers []uint32, read itemReader) ([]string, []uint32) {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()

	var room [2]headSpan
	for _, no := range numbers {
		spans, key := sel.snapshot.spansLocked(room[:0], no)
		switch sel.visibilityOfSpans(spans) {
		case visible:
			items = read.AppendNew(items, key)
		case uncertain:
			unchecked = append(unchecked, no)
		}
	}
	return items, unchecked
}

// itemReader reads label names or values from the keys of the head, under its lock.
type itemReader interface {
	// AppendNew appends those of a key. It may omit those that it has appended before.
	AppendNew(dst []string, key serieskeys.Ref) []string
}

// headFilter has the visibility of the series in a selection's snapshot. Each acquisition of the head's lock can wait
// for a write, so the second check among 64 consecutive numbers checks all of them. A lookup often needs only one.
type headFilter struct {
	sel   *Selection
	words map[uint32]visibilityWord // by number/64
}

// visibilityWord has one bit per series in each field.
type visibilityWord struct{ checked, uncertain, visible uint64 }

func newHeadFilter(sel *Selection) headFilter { return headFilter{sel, map[uint32]visibilityWord{}} }

// visibilityOf never fails. It has the signature of blockFilter.visibilityOf.
func (f headFilter) visibilityOf(no uint32) (visibility, error) {
	if no >= f.sel.snapshot.end {
		return hidden, nil
	}

	word, bit := f.words[no/64], uint64(1)<<(no%64)
	if word.checked&bit == 0 {
		if word.checked == 0 {
			word = f.check(no, no+1)
		} else {
			first := no - no%64
			word = f.check(first, first+min(64, f.sel.snapshot.end-first))
		}
		f.words[no/64] = word
	}

	switch {
	case word.visible&bit != 0:
		return visible, nil
	case word.uncertain&bit != 0:
		return uncertain, nil
	}
	return hidden, nil
}

// check reads the series with the numbers in [from, to), which must be in one word.
func (f headFilter) check(from, to uint32) (word visibilityWord) {
	sel := f.sel
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()

	var room [2]headSpan
	for no := from; no < to; no++ {
		bit := uint64(1) << (no % 64)
		word.checked |= bit

		spans, _ := sel.snapshot.spansLocked(room[:0], no)
		switch sel.visibilityOfSpans(spans) {
		case visible:
			word.visible |= bit
		case uncertain:
			word.uncertain |= bit
		}
	}
	return word
}

// blockFilter has the visibility of the series of one block. It must be closed.
type blockFilter struct {
	deleted      deleteFilter
	deletedBytes int
	hasRules     bool               // retention rules may hide samples
	inRange      *block.RangeFilter // nil if the range covers the block, in which every series has samples
	memory       budget.Meter       // for deleted and inRange
}

// newBlockFilter returns the filter for a block in which so many series match. It must be called within readIndex.
func (sel *Selection) newBlockFilter(ctx context.Context, b *liveBlock, matches int) (*blockFilter, error) {
	deleted, err := sel.findDeleted(ctx, b, matches)
	if err != nil {
		return nil, err
	}
	hasRules, err := sel.rulesMayHide(ctx, b)
	if err != nil {
		return nil, err
	}

	f := &blockFilter{deleted: sel.deletedIn(b, deleted), deletedBytes: deleted.bytes(), hasRules: hasRules}
	f.memory.Read = budget.Of(ctx)
	if err := f.memory.Add(f.deletedBytes); err != nil {
		f.close()
		return nil, err
	}
	if !sel.coversBlock(b) {
		f.inRange = b.r.WithContext(ctx).RangeFilter(sel.keeps.span(b.ref.ToIndex, sel.minT, sel.maxT))
	}
	return f, nil
}

// coversBlock reports whether all samples of a block are in the selection's range.
func (sel *Selection) coversBlock(b *liveBlock) bool {
	minT, maxT := sel.keeps.span(b.ref.ToIndex, sel.minT, sel.maxT)
	return minT <= b.ref.MinT && b.ref.MaxT <= maxT
}

// onlyHidden returns the hidden series, if it is known that all others are visible.
func (f *blockFilter) onlyHidden() (_ []uint32, ok bool) {
	return f.deleted.wholly.set, f.inRange == nil && !f.hasRules && !f.deleted.unknown && len(f.deleted.partly.set) == 0
}

func (f *blockFilter) close() { f.memory.ReleaseTo(0) }

func (f *blockFilter) visibilityOf(ord uint32) (visibility, error) {
	result := f.deleted.visibilityOf(ord)
	if f.hasRules {
		result = min(result, uncertain)
	}
	if result == hidden || f.inRange == nil {
		return result, nil
	}

	if err := f.memory.GrowTo(f.deletedBytes + f.inRange.Bytes()); err != nil {
		return hidden, err
	}
	if overlaps, err := f.inRange.Overlaps(ord); !overlaps {
		return hidden, err
	}
	return result, nil
}
