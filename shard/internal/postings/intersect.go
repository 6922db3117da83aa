package postings

import "math"

// UsualLists is the number of lists that are intersected without an allocation for them.
const UsualLists = 8

// Intersect returns the numbers that are in all lists, of which there must be at least one. It decodes only the part of
// the shortest list that overlaps all others, into buf if that has the capacity.
func Intersect(buf []uint32, lists []List) []uint32 {
	shortest, overlap := 0, run{0, math.MaxUint32}
	for i := range lists {
		if lists[i].len == 0 {
			return nil
		}
		if lists[i].len < lists[shortest].len {
			shortest = i
		}
		bounds := lists[i].bounds()
		overlap = run{max(overlap.first, bounds.first), min(overlap.last, bounds.last)}
	}
	if overlap.first > overlap.last {
		return nil
	}

	common := lists[shortest].appendWithin(buf[:0], overlap)
	for i := range lists {
		if i != shortest && len(lists[i].entries) > 0 { // a single run contains the whole overlap
			common = lists[i].AppendCommon(common[:0], common)
		}
	}
	return common
}

// AppendCommon appends to dst those numbers of a sorted set that are in the list. dst may be set[:0].
func (l *List) AppendCommon(dst, set []uint32) []uint32 { return l.filter(dst, set, true) }

// AppendMissing appends to dst those numbers of a sorted set that are not in the list. dst may be set[:0].
func (l *List) AppendMissing(dst, set []uint32) []uint32 { return l.filter(dst, set, false) }

// filter appends to dst those numbers of a set that the list has, if common is true, and otherwise those that it lacks.
// Both sides skip ahead, so the cost depends on the shorter one.
func (l *List) filter(dst, set []uint32, common bool) []uint32 {
	closed := l.closedWindows()
	for i := 0; i <= len(closed) && len(set) > 0 && len(l.entries) > 0; i++ {
		i = seekWindow(closed, i, set[0])
		base, entries := l.window(closed, i)
		from, to := run{base, base + windowSize - 1}.within(set)
		if i == len(closed) { // the last run can start in this window
			to = Gallop(set[:to], from, l.open.first)
		}
		if !common {
			dst = append(dst, set[:from]...)
		}
		dst = filterWindow(dst, set[from:to], base, entries, common)
		set = set[to:]
	}

	from, to := 0, 0
	if l.len > 0 {
		from, to = l.open.within(set)
	}
	if common {
		return append(dst, set[from:to]...)
	}
	return append(append(dst, set[:from]...), set[to:]...)
}

// seekWindow returns the position of the first window from i on that does not end before no.
func seekWindow(closed []window, i int, no uint32) int {
	for end := len(closed); i < end; {
		if mid := int(uint(i+end) >> 1); closed[mid].base < baseOf(no) {
			i = mid + 1
		} else {
			end = mid
		}
	}
	return i
}

// filterWindow is filter for one window, which contains the whole set.
func filterWindow(dst, set []uint32, base uint32, entries []uint16, common bool) []uint32 {
	i, j := 0, 0
	for i < len(set) {
		x := set[i]
		j = Gallop(entries, j, uint16(x-base)<<1)
		if j == len(entries) {
			break
		}

		// The entry decides on all numbers up to its own.
		y, inRun := base+uint32(entries[j]>>1), entries[j]&runEnd != 0
		j++
		if x < y {
			end := i + 1
			if end < len(set) && set[end] < y {
				end = Gallop(set, end, y)
			}
			if inRun == common {
				dst = append(dst, set[i:end]...)
			}
			i = end
		}
		if i < len(set) && set[i] == y {
			if common {
				dst = append(dst, y)
			}
			i++
		}
	}

	if !common {
		dst = append(dst, set[i:]...)
	}
	return dst
}

// within returns the positions of the run's numbers in a sorted set.
func (r run) within(set []uint32) (from, to int) {
	from = Gallop(set, 0, r.first)
	if from == len(set) || set[len(set)-1] <= r.last {
		return from, len(set)
	}
	return from, Gallop(set, from, r.last+1)
}
