package shard

import (
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
)

// numbers stores the series of a head, and finds them by number. Numbers ascend and are never reused, so series are
// stored by value in pages of consecutive numbers, which are grouped in books. A page or a book is freed with its last
// series, so that years of churn leave almost nothing behind.
//
// put and forget can move the other series of a page. A *series from before such a call must not be used to read or
// change samples.
type numbers struct {
	books  []*numberBook
	newest *numberPage // the page of the last put
	live   int         // series that payloads can refer to
	held   int         // series that reads see: the live ones, and dropped ones until they are flushed
	bytes  int64       // of the books and pages
}

// numbering identifies one assignment of series numbers by its address. The head gets a new one when its state is
// replaced.
type numbering struct{ _ byte }

// onPage and inBook are the sizes of the number ranges. A full page has 32 KiB of series, which the allocator aligns
// with cache lines and stores without a header.
const (
	onPage = 512
	inBook = 128 * onPage
)

type numberBook struct {
	pages [inBook / onPage]*numberPage
	held  int
}

type numberPage struct {
	series []series // can include forgotten ones
	held   int
	slots  [onPage]uint16 // by number: the position in series plus one, or 0
}

// The allocated sizes of a book, and of a page without its series.
const (
	numberBookBytes = 1152
	numberPageBytes = 1152
)

// get returns the series that payloads can refer to by a number, or nil.
func (n *numbers) get(no uint32) *series {
	if s := n.seen(no); s != nil && !s.dropped {
		return s
	}
	return nil
}

// seen returns the series that reads see under a number, or nil.
func (n *numbers) seen(no uint32) *series {
	if p := n.pageOf(no); p != nil {
		if slot := p.slots[no%onPage]; slot != 0 {
			return &p.series[slot-1]
		}
	}
	return nil
}

func (n *numbers) pageOf(no uint32) *numberPage {
	if i := int(no / inBook); i < len(n.books) && n.books[i] != nil {
		return n.books[i].pages[no%inBook/onPage]
	}
	return nil
}

// put adds a series with an unused number.
func (n *numbers) put(no uint32, key serieskeys.Ref) *series {
	p := n.pageOf(no)
	if p == nil {
		p = n.addPage(no)
	}
	if len(p.series) == cap(p.series) {
		n.resize(p, min(p.held+n.growth(p.held), onPage))
	}

	// Copying a whole series would read the new memory for the write barrier, and cause a second page fault.
	p.series = p.series[:len(p.series)+1]
	s := &p.series[len(p.series)-1]
	s.init(no, key)

	p.slots[no%onPage] = uint16(len(p.series))
	p.held++
	n.books[no/inBook].held++
	n.live++
	n.held++
	return s
}

// growth limits the number of series by which a page grows, so that a small head has little spare capacity.
func (n *numbers) growth(wanted int) int {
	const minGrowth = 8
	return max(minGrowth, min(wanted, n.held/16))
}

// addPage adds the page for a number. A series table has gaps after churn, so the new page is sized like the previous
// one, whose spare capacity is freed.
func (n *numbers) addPage(no uint32) *numberPage {
	capacity := n.growth(0)
	if previous := n.newest; previous != nil && previous.held > 0 {
		capacity = n.growth(previous.held)
		n.trim(previous, cap(previous.series))
	}

	i := int(no / inBook)
	for i >= len(n.books) {
		n.books = append(n.books, nil)
	}
	if n.books[i] == nil {
		n.books[i] = &numberBook{}
		n.bytes += numberBookBytes
	}

	n.newest = &numberPage{}
	n.books[i].pages[no%inBook/onPage] = n.newest
	n.bytes += numberPageBytes
	n.resize(n.newest, capacity)
	return n.newest
}

// resize moves the series of a page to new memory, without the forgotten ones.
func (n *numbers) resize(p *numberPage, capacity int) {
	moved := slices.Grow([]series(nil), capacity)
	if p.held > 0 {
		for i, slot := range &p.slots {
			if slot != 0 {
				moved = append(moved, p.series[slot-1])
				p.slots[i] = uint16(len(moved))
			}
		}
	}

	n.bytes += int64(cap(moved)-cap(p.series)) * int64(unsafe.Sizeof(series{}))
	p.series = moved
}

// trim shrinks a page if its series use clearly less than size.
func (n *numbers) trim(p *numberPage, size int) {
	if size-p.held > size/16 {
		n.resize(p, p.held)
	}
}

// drop hides a live series from payloads.
func (n *numbers) drop(s *series) {
	s.dropped = true
	n.live--
}

// forget removes dropped series. numbers must be sorted.
func (n *numbers) forget(numbers []uint32) {
	for i, no := range numbers {
		book, p := n.books[no/inBook], n.pageOf(no)
		p.slots[no%onPage] = 0
		p.held--
		book.held--
		n.held--

		lastOnPage := i+1 == len(numbers) || numbers[i+1]/onPage != no/onPage
		if lastOnPage {
			n.trim(p, len(p.series))
		}
		if p.held == 0 {
			book.pages[no%inBook/onPage] = nil
			n.bytes -= numberPageBytes
		}
		if book.held == 0 {
			n.books[no/inBook] = nil
			n.bytes -= numberBookBytes
		}
	}
}

// all yields the live series in order of number.
func (n *numbers) all(yield func(*series) bool) {
	for s := range n.allSeen {
		if !s.dropped && !yield(s) {
			return
		}
	}
}

// allSeen yields the series that reads see, in order of number.
func (n *numbers) allSeen(yield func(*series) bool) {
	for _, b := range n.books {
		if b != nil && !b.each(yield) {
			return
		}
	}
}

func (b *numberBook) each(yield func(*series) bool) bool {
	for _, p := range &b.pages {
		if p == nil {
			continue
		}
		for _, slot := range &p.slots {
			if slot != 0 && !yield(&p.series[slot-1]) {
				return false
			}
		}
	}
	return true
}
