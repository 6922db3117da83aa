package shard

// watchers says which watches a series has. Their chains lie in one piece of memory, and are found
// by the series' number. So a sample of a watched series touches little that is not in the
// processor's caches, and a sample of any other series nothing.
type watchers struct {
	pages map[uint32]*watcherPage // by series number / watcherPageSize; a map, because numbers are never reused
	links []watcher               // but for the first, which ends every chain
	free  uint32                  // the chain of links that are not in use
}

const watcherPageSize = 64

// watcherPage has the first link of the chains of consecutive series, or 0 for a series without a watch.
type watcherPage [watcherPageSize]uint32

// watcher is one watch of a series.
type watcher struct {
	w    *Watch
	id   uint32 // the sink's number of the series, plus one; 0: not told yet
	next uint32
}

// of returns the first link of a series' chain; 0 if it has none.
func (l *watchers) of(no uint32) uint32 {
	page := l.pages[no/watcherPageSize]
	if page == nil {
		return 0
	}
	return page[no%watcherPageSize]
}

// has reports whether a series has a watch.
func (l *watchers) has(no uint32, w *Watch) bool {
	for i := l.of(no); i != 0; i = l.links[i].next {
		if l.links[i].w == w {
			return true
		}
	}
	return false
}

func (l *watchers) add(no uint32, w *Watch) {
	if len(l.links) == 0 {
		l.links = append(l.links, watcher{})
		l.pages = map[uint32]*watcherPage{}
	}
	page := l.pages[no/watcherPageSize]
	if page == nil {
		page = &watcherPage{}
		l.pages[no/watcherPageSize] = page
	}
	at := l.free
	if at != 0 {
		l.free = l.links[at].next
	} else {
		at = uint32(len(l.links))
		l.links = append(l.links, watcher{})
	}
	l.links[at] = watcher{w: w, next: page[no%watcherPageSize]}
	page[no%watcherPageSize] = at
}

// interest tells how much a series is watched.
func (l *watchers) interest(no uint32) (in interest) {
	for i := l.of(no); i != 0; i = l.links[i].next {
		in = max(in, l.links[i].w.interest())
	}
	return in
}

// remove takes a watch out of a series' chain; nil: all.
func (l *watchers) remove(no uint32, w *Watch) {
	if l.of(no) == 0 {
		return
	}
	page := l.pages[no/watcherPageSize]
	for at := &page[no%watcherPageSize]; *at != 0; {
		i := *at
		x := &l.links[i]
		if w != nil && x.w != w {
			at = &x.next
			continue
		}
		*at = x.next
		*x = watcher{next: l.free}
		l.free = i
	}
	if *page == (watcherPage{}) {
		delete(l.pages, no/watcherPageSize)
	}
}
