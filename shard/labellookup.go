package shard

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
)

// LabelNames returns the sorted label names of the series that Select would return.
func (s *Shard) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	lookup := LookUpNames(req)
	err := lookup.Add(ctx, s)
	return lookup.Result(), err
}

// LabelValues returns the sorted values of one label of the series that Select would return.
func (s *Shard) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	lookup := LookUpValues(name, req)
	err := lookup.Add(ctx, s)
	return lookup.Result(), err
}

// LabelLookup collects label names or values from several shards. Most shards have the same ones, so a search skips
// those that earlier searches have found.
type LabelLookup struct {
	req       *model.SelectRequest
	collector func(labelSet) labelCollector
	limit     *labelLimit // nil: none
	mu        struct {
		sync.Mutex
		// first is the result of the first search that found anything. It is immutable, so searches read it without a lock.
		first *stringSet
		idle  []*stringSet // the results of the other searches; a new search continues one of them
	}
}

// LookUpNames returns a lookup of the label names of the series that match req.
func LookUpNames(req *model.SelectRequest) *LabelLookup {
	return newLabelLookup(req, func(set labelSet) labelCollector { return labelNames{labelSet: set, matchers: req.Matchers} })
}

// LookUpValues returns a lookup of the values of one label of the series that match req.
func LookUpValues(name string, req *model.SelectRequest) *LabelLookup {
	return newLabelLookup(req, func(set labelSet) labelCollector { return labelValues{set, name, req.Matchers} })
}

func newLabelLookup(req *model.SelectRequest, collector func(labelSet) labelCollector) *LabelLookup {
	l := &LabelLookup{req: req, collector: collector}
	l.mu.first = &stringSet{}
	if req.LabelLimit > 0 {
		l.limit = &labelLimit{max: req.LabelLimit}
	}
	return l
}

// Add searches a shard. It is safe for concurrent use.
func (l *LabelLookup) Add(ctx context.Context, s *Shard) error {
	ctx, read := s.querier.opts.Budget.Ensure(ctx)
	defer read.Close()
	set := l.acquire()
	defer l.release(set.own)
	defer l.limit.tighten()
	return s.querier.collectLabels(ctx, l.req, l.collector(set))
}

func (l *LabelLookup) acquire() labelSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := len(l.mu.idle) - 1
	if last < 0 {
		return labelSet{shared: l.mu.first, own: &stringSet{}, next: new(int), limit: l.limit}
	}
	own := l.mu.idle[last]
	l.mu.idle = l.mu.idle[:last]
	return labelSet{shared: l.mu.first, own: own, next: new(int), limit: l.limit}
}

func (l *LabelLookup) release(found *stringSet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.first.Len() == 0 {
		l.mu.first = found
	} else {
		l.mu.idle = append(l.mu.idle, found)
	}
}

// Result returns the sorted names or values, up to the LabelLimit of the request. It must be called after all calls of
// Add have returned.
func (l *LabelLookup) Result() []string {
	if l.limit != nil {
		return l.limit.tighten()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	items := slices.Clone(l.mu.first.All())
	for _, set := range l.mu.idle {
		items = append(items, set.All()...)
	}
	slices.Sort(items)
	return slices.Compact(items)
}

// stringSet keeps the order in which items were added. A block adds them sorted, so the result is sorted quickly.
type stringSet = serieskeys.LabelSet

// labelSet has the items that one search can skip. It only writes to own.
type labelSet struct {
	shared, own *stringSet
	next        *int        // see isShared
	limit       *labelLimit // may be nil
}

func (s labelSet) len() int { return s.shared.Len() + s.own.Len() }

// lacks reports whether an item would be added to the result.
func (s labelSet) lacks(item string) bool {
	if s.limit.excludes(item) {
		return false
	}
	if s.isShared(item) {
		return false
	}
	_, found := s.own.Find(model.KeyBytes(item))
	return !found
}

// isShared reports whether an earlier search has found an item. Shards list their items in nearly the same order, so it
// compares the successor of the previous one before it hashes the item.
func (s labelSet) isShared(item string) bool {
	if items := s.shared.All(); *s.next < len(items) && items[*s.next] == item {
		*s.next++
		return true
	}

	position, found := s.shared.Find(model.KeyBytes(item))
	if found {
		*s.next = int(position) + 1
	}
	return found
}

// addItem adds an item for which lacks is true.
func (s labelSet) addItem(item string) int {
	item = strings.Clone(item)
	s.own.Add(item)
	return setEntryBytes + len(item) + s.limit.add(item)
}
