package postings

import (
	"math"
	"slices"
	"unsafe"
)

// An entry is the offset of a number in its window, times two. If runEnd is added, the list also has all numbers
// between the previous entry and this one. A run that crosses the end of a window is split. The entries of a window
// therefore ascend.
const (
	windowSize = 1 << 15
	runEnd     = 1
)

// List is a sorted set of numbers. The zero value is empty.
type List struct {
	entries  []uint16  // all runs but the last
	closed   *[]window // all windows that have entries, except the last; a pointer, because most lists have none
	lastBase uint32    // the first number of the last window
	open     run       // the last run, which can still grow
	len      uint32
}

// run is a range of numbers that includes both ends.
type run struct{ first, last uint32 }

// window locates the entries for the numbers from base on. They follow those of the previous window.
type window struct{ base, end uint32 }

func baseOf(no uint32) uint32 { return no &^ (windowSize - 1) }

// Consecutive returns the list of n numbers from first. It does not allocate.
func Consecutive(first, n uint32) List { return List{open: run{first, first + n - 1}, len: n} }

// IsConsecutive reports whether the list equals Consecutive(first, l.Len()).
func (l *List) IsConsecutive() (first uint32, ok bool) { return l.open.first, len(l.entries) == 0 }

// Len returns the size of the set.
func (l *List) Len() int { return int(l.len) }

// Last returns the highest number. The list must not be empty.
func (l *List) Last() uint32 { return l.open.last }

// Bytes returns the memory that the list refers to.
func (l *List) Bytes() int {
	if l.closed == nil {
		return 2 * cap(l.entries)
	}
	return 2*cap(l.entries) + int(unsafe.Sizeof(*l.closed)) + cap(*l.closed)*int(unsafe.Sizeof(window{}))
}

func (l *List) closedWindows() []window {
	if l.closed == nil {
		return nil
	}
	return *l.closed
}

// window returns the base and the entries of window i, which is at most len(closed).
func (l *List) window(closed []window, i int) (base uint32, entries []uint16) {
	base, entries = l.lastBase, l.entries
	if i < len(closed) {
		base, entries = closed[i].base, entries[:closed[i].end]
	}
	if i > 0 {
		entries = entries[closed[i-1].end:]
	}
	return base, entries
}

// Extend adds a number only if it directly follows the highest one, and reports whether it does. Unlike Add, it is
// inlined, and never allocates.
func (l *List) Extend(no uint32) bool {
	if uint64(no) != uint64(l.open.last)+1 || l.len == 0 {
		return false
	}
	l.open.last = no
	l.len++
	return true
}

// Add adds a number, and reports whether it is new. It copies the list unless the number is the highest.
func (l *List) Add(no uint32) bool {
	if l.len > 0 && no <= l.open.last {
		return l.insert(no)
	}
	l.addRun(run{no, no})
	return true
}

func (l *List) insert(no uint32) bool {
	numbers := l.AppendTo(nil)
	i, found := slices.BinarySearch(numbers, no)
	if found {
		return false
	}

	*l = List{}
	for _, x := range slices.Insert(numbers, i, no) {
		l.addRun(run{x, x})
	}
	return true
}

// addRun adds numbers that are higher than all others.
func (l *List) addRun(r run) {
	switch {
	case l.len == 0:
		l.open = r
	case r.first == l.open.last+1:
		l.open.last = r.last
	default:
		l.encode(l.open)
		l.open = r
	}
	l.len += r.last - r.first + 1
}

// encode appends the entries of a run.
func (l *List) encode(r run) {
	for {
		base := baseOf(r.first)
		if base != l.lastBase && len(l.entries) > 0 {
			l.closed = new(append(l.closedWindows(), window{l.lastBase, uint32(len(l.entries))}))
		}
		l.lastBase = base

		last := min(r.last, base+windowSize-1)
		l.entries = append(l.entries, uint16(r.first-base)<<1)
		if last != r.first {
			l.entries = append(l.entries, uint16(last-base)<<1|runEnd)
		}
		if last == r.last {
			return
		}
		r.first = last + 1
	}
}

// bounds returns the lowest and the highest number. The list must not be empty.
func (l *List) bounds() run {
	if len(l.entries) == 0 {
		return l.open
	}
	base, entries := l.window(l.closedWindows(), 0)
	return run{base + uint32(entries[0]>>1), l.open.last}
}

// AppendTo appends the numbers to dst in ascending order.
func (l *List) AppendTo(dst []uint32) []uint32 { return l.appendWithin(dst, run{0, math.MaxUint32}) }

// appendWithin is AppendTo for the numbers in a range.
func (l *List) appendWithin(dst []uint32, within run) []uint32 {
	if l.len == 0 {
		return dst
	}
	dst = slices.Grow(dst, int(min(l.len-1, within.last-within.first))+1)

	closed := l.closedWindows()
	for i := seekWindow(closed, 0, within.first); i <= len(closed); i++ {
		base, entries := l.window(closed, i)
		if base > within.last || base < baseOf(within.first) {
			break
		}
		dst = appendWindow(dst, base, entries, run{max(within.first, base), min(within.last, base+windowSize-1)})
	}
	return appendRun(dst, run{max(within.first, l.open.first), min(within.last, l.open.last)})
}

// appendWindow appends the numbers of a window that are in a part of its range. dst must have the capacity.
func appendWindow(dst []uint32, base uint32, entries []uint16, within run) []uint32 {
	next := within.first // the number after the previous entry
	for _, entry := range entries[Gallop(entries, 0, uint16(next-base)<<1):] {
		no := base + uint32(entry>>1)
		switch {
		case entry&runEnd != 0:
			dst = appendRun(dst, run{next, min(no, within.last)})
		case no <= within.last:
			dst = append(dst, no)
		}
		if no >= within.last {
			break
		}
		next = no + 1
	}
	return dst
}

// appendRun appends the numbers of a run, which can be empty. dst must have the capacity.
func appendRun(dst []uint32, r run) []uint32 {
	if r.first > r.last {
		return dst
	}

	added := dst[len(dst):][:r.last-r.first+1]
	for i := range added {
		added[i] = r.first + uint32(i)
	}
	return dst[:len(dst)+len(added)]
}

// Without returns a new list that lacks some numbers, which must be a sorted set.
func (l *List) Without(gone []uint32) (rest List) {
	closed := l.closedWindows()
	for i := range len(closed) + 1 {
		base, entries := l.window(closed, i)
		previous := base
		for _, entry := range entries {
			no := base + uint32(entry>>1)
			r := run{no, no}
			if entry&runEnd != 0 {
				r.first = previous + 1
			}
			gone = rest.addWithout(r, gone)
			previous = no
		}
	}

	if l.len > 0 {
		rest.addWithout(l.open, gone)
	}
	return rest
}

// addWithout adds the numbers of a run that are not in a sorted set. It returns the part of the set after the run.
func (l *List) addWithout(r run, gone []uint32) []uint32 {
	for len(gone) > 0 && gone[0] <= r.last {
		no := gone[0]
		if no < r.first {
			gone = gone[Gallop(gone, 1, r.first):]
			continue
		}

		gone = gone[1:]
		if no > r.first {
			l.addRun(run{r.first, no - 1})
		}
		if no == r.last {
			return gone
		}
		r.first = no + 1
	}

	l.addRun(r)
	return gone
}
