package shard

// headRangeFilter reports which series of a selection's snapshot may have samples in its range. Each acquisition of the
// head's lock can wait for a write, so the second check among 64 consecutive numbers checks all of them. A lookup often
// needs only one.
type headRangeFilter struct {
	sel   *Selection
	words map[uint32]rangeWord // by number/64
}

// rangeWord has one bit per series in each field.
type rangeWord struct{ checked, overlaps uint64 }

// overlaps never fails. It has the signature of block.RangeFilter.Overlaps.
func (f headRangeFilter) overlaps(no uint32) (bool, error) {
	if no >= f.sel.snapshot.end {
		return false, nil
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
	return word.overlaps&bit != 0, nil
}

// check reads the series with the numbers in [from, to), which must be in one word.
func (f headRangeFilter) check(from, to uint32) (word rangeWord) {
	sel := f.sel
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()

	var room [2]headPart
	for no := from; no < to; no++ {
		word.checked |= 1 << (no % 64)
		parts, _ := sel.snapshot.partsLocked(room[:0], no)
		for i := range parts {
			if minT, maxT := sel.keeps.span(parts[i].to, sel.minT, sel.maxT); parts[i].maxT >= minT && parts[i].minT <= maxT {
				word.overlaps |= 1 << (no % 64)
			}
		}
	}
	return word
}
