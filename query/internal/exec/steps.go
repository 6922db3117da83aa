package exec

import (
	"cmp"
	"math/bits"
	"slices"
)

// noStep is not the index of any step.
const noStep = -1

// stepSet is a set of step indexes. Its size depends only on the first and last of them.
type stepSet struct {
	first int // the index of words[0] among all words
	words []uint64
}

// stepSetBytes returns the memory of a set for a span of steps, including its map entry.
func stepSetBytes(steps int) int { return 72 + steps/8 }

// add adds the steps at which both a and b have a value. They have the same length and start at step
// from. It returns the first of those steps that was already in the set, or noStep.
func (x *stepSet) add(from int, a, b []float64) (overlap int) {
	overlap = noStep
	if len(a) == 0 {
		return overlap
	}
	x.cover(from/64, (from+len(a)+63)/64)
	for len(a) > 0 {
		n := min(len(a), 64-from%64)
		mask := ^uint64(0) >> (64 - n)
		for i, v := range b[:n] {
			if isAbsent(v) || isAbsent(a[i]) {
				mask &^= 1 << i
			}
		}
		word := &x.words[from/64-x.first]
		mask <<= from % 64
		if both := *word & mask; both != 0 && overlap == noStep {
			overlap = from - from%64 + bits.TrailingZeros64(both)
		}
		*word |= mask
		from, a, b = from+n, a[n:], b[n:]
	}
	return overlap
}

// cover extends the set to include the words with the indexes in [lo, hi).
func (x *stepSet) cover(lo, hi int) {
	if len(x.words) == 0 {
		x.first = lo
	}
	if end := x.first + len(x.words); lo < x.first || hi > end {
		lo = min(lo, x.first)
		x.words = resized(x.words, x.first-lo, max(hi, end)-lo)
		x.first = lo
	}
}

// addAll adds the steps of another set.
func (x *stepSet) addAll(other *stepSet) {
	x.cover(other.first, other.first+len(other.words))
	for i, word := range other.words {
		x.words[other.first-x.first+i] |= word
	}
}

// addSeries adds the steps at which s has a value.
func (x *stepSet) addSeries(s *series) { x.add(s.from, s.vals, s.vals) }

func (x *stepSet) has(step int) bool {
	i := step/64 - x.first
	return uint(i) < uint(len(x.words)) && x.words[i]>>(step%64)&1 != 0
}

// labelSteps records the steps at which each label set has had a value.
type labelSteps struct {
	numbers table // by fingerprint
	sets    []stepSet
	words   slab[uint64]
	pool    *pool[stepSet]
}

func (ev *evaluation) newLabelSteps() *labelSteps {
	return &labelSteps{numbers: ev.newTable(), pool: &ev.pools.stepSets}
}

// add is stepSet.add for the label set with the given fingerprint.
func (m *labelSteps) add(fingerprint uint64, from int, a, b []float64) (overlap int) {
	k, isNew := m.numbers.number(fingerprint)
	if isNew {
		m.sets = m.pool.append(m.sets, stepSet{first: from / 64, words: m.words.make(1)})
	}
	return m.sets[k].add(from, a, b)
}

// addAll adds the steps of all label sets of other, which must not be used afterwards, except to release it.
func (m *labelSteps) addAll(other *labelSteps) {
	for _, slot := range other.numbers.slots {
		if slot.key == 0 {
			continue
		}
		if k, isNew := m.numbers.number(slot.key); isNew {
			m.sets = m.pool.append(m.sets, other.sets[slot.value])
		} else {
			m.sets[k].addAll(&other.sets[slot.value])
		}
	}
}

// get returns the steps of a label set, or nil if it has not been added.
func (m *labelSteps) get(fingerprint uint64) *stepSet {
	if k, found := m.numbers.get(fingerprint); found {
		return &m.sets[k]
	}
	return nil
}

// release empties m, and returns its memory to the pools.
func (m *labelSteps) release() {
	m.numbers.release()
	m.pool.put(m.sets)
	m.sets = nil
}

// sweep finds the series whose span includes a step, for operations that work step by step.
type sweep struct {
	all     []series
	waiting []int // indexes in all, ordered by the start of the span
	active  []int
}

func newSweep(all []series) *sweep {
	x := &sweep{all: all, waiting: make([]int, len(all))}
	for i := range x.waiting {
		x.waiting[i] = i
	}
	slices.SortStableFunc(x.waiting, func(a, b int) int { return cmp.Compare(all[a].from, all[b].from) })
	return x
}

// at yields the series that have a value at a step, in their original order, and those values.
// Steps must not decrease from one call to the next.
func (x *sweep) at(step int, yield func(*series, float64)) {
	started := 0
	for started < len(x.waiting) && x.all[x.waiting[started]].from <= step {
		started++
	}
	if started > 0 {
		x.active, x.waiting = append(x.active, x.waiting[:started]...), x.waiting[started:]
		slices.Sort(x.active)
	}
	x.active = slices.DeleteFunc(x.active, func(i int) bool { return x.all[i].to() <= step })
	for _, i := range x.active {
		if v := x.all[i].at(step); !isAbsent(v) {
			yield(&x.all[i], v)
		}
	}
}

// spanOf returns the smallest range of steps that includes the spans of all series, of which there
// must be at least one.
func spanOf(all []series) (from, to int) {
	from, to = all[0].from, all[0].to()
	for i := range all {
		from, to = min(from, all[i].from), max(to, all[i].to())
	}
	return from, to
}
