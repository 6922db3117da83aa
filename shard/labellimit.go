package shard

import (
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"
)

// labelLimit keeps the first names or values that the searches of a lookup have found. Once it has enough, the searches
// skip all items that sort after them. It is safe for concurrent use, and a nil labelLimit excludes nothing.
type labelLimit struct {
	max  int
	last atomic.Pointer[string] // no later item can be in the result; nil until max items are known
	mu   struct {
		sync.Mutex
		items  []string
		sorted int // the length of the prefix of items that is sorted and has no duplicates; at most max
	}
}

// excludes reports whether an item is known to be beyond the limit.
func (l *labelLimit) excludes(item string) bool {
	if l == nil {
		return false
	}
	last := l.last.Load()
	return last != nil && item > *last
}

// add records an item of the result, and returns the bytes that this may use.
func (l *labelLimit) add(item string) int {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	// Sorting only when the list has doubled bounds the time per item.
	l.mu.items = append(l.mu.items, item)
	if len(l.mu.items) >= max(l.max, 2*l.mu.sorted) {
		l.tightenLocked()
	}
	return 2 * int(unsafe.Sizeof(item))
}

// tighten excludes as many items as possible, and returns the first ones in sorted order.
func (l *labelLimit) tighten() []string {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.mu.items) > l.mu.sorted {
		l.tightenLocked()
	}
	return l.mu.items
}

func (l *labelLimit) tightenLocked() {
	slices.Sort(l.mu.items)
	l.mu.items = slices.Compact(l.mu.items)
	if len(l.mu.items) >= l.max {
		l.mu.items = l.mu.items[:l.max]
		l.last.Store(new(l.mu.items[l.max-1]))
	}
	l.mu.sorted = len(l.mu.items)
}
