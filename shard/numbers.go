package shard

// numbers finds series by number. Numbers ascend from 1 without large gaps, so pages of them serve,
// which go with the last series on them: numbers are never used again. Pages lie in books, which
// go likewise, so that years of series that came and went leave next to nothing.
type numbers struct {
	books []*numberBook
	live  int // that payloads may name
	held  int // those, and dropped ones until they are flushed: what reads see
}

// onPage and inBook are how many numbers each has.
const (
	onPage = 128
	inBook = 256 * onPage
)

type numberBook struct {
	pages [inBook / onPage]*numberPage
	held  int
}

type numberPage struct {
	at   [onPage]*series
	held int
}

// get returns the series that payloads may call no; nil if there is none.
func (n *numbers) get(no uint32) *series {
	if s := n.seen(no); s != nil && !s.dropped {
		return s
	}
	return nil
}

// seen returns the series that reads know as no; nil if there is none.
func (n *numbers) seen(no uint32) *series {
	if i := int(no / inBook); i < len(n.books) && n.books[i] != nil {
		if p := n.books[i].pages[no%inBook/onPage]; p != nil {
			return p.at[no%onPage]
		}
	}
	return nil
}

// put adds a series under its number, which is free.
func (n *numbers) put(s *series) {
	i := int(s.no / inBook)
	for i >= len(n.books) {
		n.books = append(n.books, nil)
	}
	if n.books[i] == nil {
		n.books[i] = &numberBook{}
	}
	p := &n.books[i].pages[s.no%inBook/onPage]
	if *p == nil {
		*p = &numberPage{}
	}
	(*p).at[s.no%onPage] = s
	(*p).held++
	n.books[i].held++
	n.live++
	n.held++
}

// drop makes payloads forget a series that they may name.
func (n *numbers) drop(s *series) {
	s.dropped = true
	n.live--
}

// forget makes reads forget a series that was dropped.
func (n *numbers) forget(no uint32) {
	b := &n.books[no/inBook]
	p := &(*b).pages[no%inBook/onPage]
	(*p).at[no%onPage] = nil
	n.held--
	if (*p).held--; (*p).held == 0 {
		*p = nil
	}
	if (*b).held--; (*b).held == 0 {
		*b = nil
	}
}

// all yields the series that payloads may name, in order of number.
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
		for _, s := range &p.at {
			if s != nil && !yield(s) {
				return false
			}
		}
	}
	return true
}
