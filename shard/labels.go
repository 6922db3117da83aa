package shard

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/internal/postings"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Label queries are served from postings. Postings do not record time ranges, deletes or retention,
// so a name or value counts only after one of its series has passed the same checks as in a
// selection. One series per name or value is usually enough, however many blocks contain it. Unless
// its visibility is uncertain, only the times of that series are read.

// labelCollector accumulates the result of a label query, whose items are names or values.
type labelCollector interface {
	// addSeries adds the items of a series. Like addItem, it returns the bytes by which the result has grown.
	addSeries(key []byte) int
	addItem(item string) int
	lacks(item string) bool
	// missing calls visit with postings of each item in src that is not in the result. It may divide the postings of an
	// item among several calls, until visit returns true.
	missing(src labelSource, visit visitFunc) error
	// hasAll reports whether the result has every item that a block can add, so that the block need not be searched. It
	// may return false if that would take long to find out.
	hasAll(ctx context.Context, r *block.Reader) (bool, error)
	// searchHead adds the items of the head, whose epoch the search's snapshot was taken in.
	searchHead(ctx context.Context, s labelSearch, epoch uint64) error
	// fewMatches reports whether reading the matching series of a block is faster than missing.
	fewMatches(ords []uint32, blockSeries int) bool
	// filters reports whether missing applies all matchers of the request itself.
	filters() bool
	len() int
}

type visitFunc func(item string, ids []uint32) (done bool, _ error)

// labelSource is the index of the head or of a block.
type labelSource struct {
	index.Source
	// hasIsCheap reports whether Has is faster for a label than a search of its values.
	hasIsCheap func(name string) bool
	// ascending is set if Values returns the values in sorted order.
	ascending bool
}

// headLabels returns the index of the head in a selection's snapshot.
func (sel *Selection) headLabels(ctx context.Context) labelSource {
	head := &headLabelIndex{snapshotIndex: snapshotIndex{sel.q.head, sel.snapshot}}
	return labelSource{Source: index.Cancelable(ctx, head), hasIsCheap: head.allHave}
}

// headLabelIndex decodes the list of all series only once for the names that every series has.
type headLabelIndex struct {
	snapshotIndex
	all []uint32
}

// Has implements index.Source.
func (x *headLabelIndex) Has(name string) (_ []uint32, err error) {
	if !x.allHave(name) {
		return x.snapshotIndex.Has(name)
	}
	if x.all == nil {
		x.all, err = x.All()
	}
	return x.all, err
}

// Values implements index.Source for a lookup, whose keep rejects the values that it has found. It first emits only the
// newest series of a value, which is usually enough, so that the lookup need not decode the postings of all series.
func (x *headLabelIndex) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	if keep == nil {
		return x.snapshotIndex.Values(name, prefix, keep, emit)
	}

	ids := make([]uint32, 1)
	return x.l.postings.EachValue(x.h.mu.RLocker(), name, prefix, keep, func(value string, list postings.List) error {
		ids[0] = list.Last()
		if err := emit(value, ids[:1]); err != nil || list.Len() == 1 || !keep(value) {
			return err
		}
		ids = list.AppendTo(ids[:0])
		return emit(value, ids[:len(ids)-1])
	})
}

type labelNames struct {
	labelSet
	matchers   []*labels.Matcher
	candidates []string // if not nil, the only names that the matching series of the source can have
}

func (c labelNames) filters() bool { return len(c.matchers) == 0 }

func (labelNames) fewMatches(ords []uint32, blockSeries int) bool {
	return len(ords) < blockSeries/postingsPerSeries
}

func (c labelNames) searchHead(ctx context.Context, s labelSearch, epoch uint64) error {
	if c.filters() {
		return s.scanAll(ctx)
	}

	cache, key, end := &s.sel.q.headNames, headNamesKey(c.matchers), s.sel.snapshot.end
	known := cache.get(key, epoch)
	if known.end >= end && !slices.ContainsFunc(known.names, c.lacks) {
		return nil
	}

	var err error
	if s.matches, err = s.sel.searchHead(ctx); err != nil {
		return err
	}
	if len(s.matches) == 0 {
		return nil
	}
	if s.fewMatches() {
		return s.readHead(ctx, snapshotIndex{s.sel.q.head, s.sel.snapshot}.nameReader())
	}

	if known, err = known.extend(ctx, s.sel.headLabels(ctx), s.matches, end, c.lacks); err != nil {
		return err
	}
	cache.put(key, known)
	s.c = labelNames{labelSet: c.labelSet, matchers: c.matchers, candidates: known.names}
	return s.scanPostings(ctx)
}

func (c labelNames) hasAll(_ context.Context, r *block.Reader) (bool, error) {
	names, err := r.Names()
	if err != nil || !slices.ContainsFunc(names, c.lacks) {
		return err == nil, err
	}
	if c.filters() { // All series match.
		return false, nil
	}
	names, err = r.NamesOf(c.matchers)
	return !slices.ContainsFunc(names, c.lacks), err
}

func (c labelNames) addSeries(key []byte) (size int) {
	for len(key) > 0 {
		name, _, rest, ok := model.NextKeyLabel(key)
		if !ok {
			break
		}
		if c.lacks(string(name)) {
			size += c.addItem(string(name))
		}
		key = rest
	}
	return size
}

func (c labelNames) missing(src labelSource, visit visitFunc) error {
	names := c.candidates
	if names == nil {
		var err error
		if names, err = src.Names(); err != nil {
			return err
		}
	}

	for _, name := range names {
		if !c.lacks(name) {
			continue
		}
		if err := visitName(src, name, visit); err != nil {
			return err
		}
	}
	return nil
}

// errStopValues ends the iteration over the values of a label.
var errStopValues = errors.New("no more label values are needed")

// visitName calls visit with the series that have a label.
func visitName(src labelSource, name string, visit visitFunc) error {
	if src.hasIsCheap(name) {
		ids, err := src.Has(name)
		if err == nil {
			_, err = visit(name, ids)
		}
		return err
	}
	err := src.Values(name, "", nil, func(_ string, ids []uint32) error {
		done, err := visit(name, ids)
		if done && err == nil {
			return errStopValues
		}
		return err
	})
	if errors.Is(err, errStopValues) {
		return nil
	}
	return err
}

type labelValues struct {
	labelSet
	name     string
	matchers []*labels.Matcher
}

func (c labelValues) matchesOwnLabel(m *labels.Matcher) bool { return m.Name == c.name }

func (c labelValues) filters() bool {
	return !slices.ContainsFunc(c.matchers, func(m *labels.Matcher) bool { return !c.matchesOwnLabel(m) })
}

// fewMatches is stricter than for names, because only the postings of one label are scanned. Even a few series are
// expensive if they are spread over the pages of a block, since a history of such blocks does not fit in the cache.
func (labelValues) fewMatches(ords []uint32, blockSeries int) bool {
	const cheapReads, scanSpeedup = 64, 8
	few := blockSeries / postingsPerSeries
	return len(ords) < min(few, cheapReads) && block.CountPages(ords) <= few/scanSpeedup || len(ords) < few/scanSpeedup
}

func (c labelValues) hasAll(ctx context.Context, r *block.Reader) (bool, error) {
	if c.len() == 0 || slices.ContainsFunc(c.matchers, c.matchesOwnLabel) {
		return false, nil
	}

	missing := false
	_, err := r.WithContext(ctx).AnyValue(c.name, func(v string) (stop bool) {
		missing = c.lacks(v)
		return missing || c.limit.excludes(v)
	})
	return err == nil && !missing, err
}

func (c labelValues) searchHead(ctx context.Context, s labelSearch, _ uint64) (err error) {
	if c.filters() {
		return s.scanAll(ctx)
	}
	if s.matches, err = s.sel.searchHead(ctx); err != nil {
		return err
	}

	// Every shard has most values of a label, but only its share of the series.
	head := snapshotIndex{s.sel.q.head, s.sel.snapshot}
	if len(s.matches) > seriesPerValue*head.countValues(c.name)+s.sel.snapshot.byNo.held/oneLabelPostingsPerSeries {
		return s.scanPostings(ctx)
	}
	return s.readHead(ctx, head.valueReader(c.name))
}

const (
	// seriesPerValue is the number of series in the head whose values can be read in the time that it takes to search
	// the postings of one value, without decoding them.
	seriesPerValue = 2
	// oneLabelPostingsPerSeries is postingsPerSeries for a scan of only one label.
	oneLabelPostingsPerSeries = 8 * postingsPerSeries
)

func (c labelValues) addSeries(key []byte) int {
	v := model.KeyValue(key, c.name)
	if v == nil || !c.lacks(string(v)) {
		return 0
	}
	return c.addItem(string(v))
}

func (c labelValues) missing(src labelSource, visit visitFunc) error {
	var values index.Source = src
	if src.ascending && c.limit != nil {
		values = limitedValues{src, c.limit}
	}

	return index.MatchingValues(values, c.name, c.matchers, c.lacks, func(v string, ids []uint32) error {
		if c.limit.excludes(v) { // The head selects all values before it returns the first.
			return nil
		}
		_, err := visit(v, ids)
		return err
	})
}

// limitedValues stops reading ascending values at the first one that a limit excludes.
type limitedValues struct {
	index.Source
	limit *labelLimit
}

// Values implements index.Source.
func (s limitedValues) Values(name, prefix string, keep func(string) bool, emit func(string, []uint32) error) error {
	keepOrStop := func(v string) bool { return s.limit.excludes(v) || keep == nil || keep(v) }
	err := s.Source.Values(name, prefix, keepOrStop, func(v string, ids []uint32) error {
		if s.limit.excludes(v) {
			return errStopValues
		}
		return emit(v, ids)
	})
	if errors.Is(err, errStopValues) {
		return nil
	}
	return err
}

func (q *querier) collectLabels(ctx context.Context, req *model.SelectRequest, c labelCollector) (err error) {
	held := q.hold()
	epoch := q.head.mu.epoch
	sel := held.fix([]*model.SelectRequest{req}, false)[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	if req.MaxSeries > 0 { // the series must be counted
		if err := sel.Fill(ctx); err != nil {
			return err
		}
		return addLabels(ctx, c, sel.Series)
	}

	sel.chargeTo(ctx)
	if sel.overlapsHead() {
		if err := c.searchHead(ctx, labelSearch{sel: sel, c: c}, epoch); err != nil {
			return err
		}
	}

	sel.EndSnapshot()
	return sel.eachBlock(ctx, func(b *liveBlock) error { return labelSearch{sel: sel, c: c, block: b}.searchBlock(ctx) })
}

// labelSearch collects labels from the head or from one block.
type labelSearch struct {
	sel     *Selection
	c       labelCollector
	block   *liveBlock // nil: the head
	matches []uint32   // series numbers or ordinals, sorted; unused if all is set
	all     bool       // every series that the collector offers matches
}

// scanAll is scanPostings for a collector that applies the matchers itself.
func (s labelSearch) scanAll(ctx context.Context) error {
	s.all = true
	return s.scanPostings(ctx)
}

// readHead adds the items in the keys of the matching series. They stay charged after the selection is closed.
func (s labelSearch) readHead(ctx context.Context, reader itemReader) error {
	memory := budget.Meter{Read: budget.Of(ctx)}
	items := make([]string, 0, min(len(s.matches), takeBatch))
	var unchecked []uint32

	for batch := range slices.Chunk(s.matches, takeBatch) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		items, unchecked = s.sel.readHeadItems(items[:0], unchecked, batch, reader)
		for _, item := range items {
			if !s.c.lacks(item) {
				continue
			}
			if err := memory.Add(s.c.addItem(item)); err != nil {
				return err
			}
		}
	}
	return cmp.Or(memory.Flush(), s.check(ctx, unchecked))
}

// searchBlock evaluates the matchers only if the collector cannot apply them and the block may add to the result.
func (s labelSearch) searchBlock(ctx context.Context) error {
	err := s.sel.readIndex(ctx, s.block, func() (err error) {
		r := s.block.r.WithContext(ctx)
		complete, err := s.c.hasAll(ctx, r)
		if err != nil || complete {
			return err
		}
		s.all = s.c.filters()
		if s.all {
			return nil
		}
		s.matches, err = r.Select(s.sel.matchers)
		return err
	})
	if err == nil && s.all {
		return s.scanPostings(ctx)
	}
	if err != nil || len(s.matches) == 0 {
		return err
	}
	memory := budget.Meter{Read: budget.Of(ctx)}
	defer memory.ReleaseTo(0)
	if err := memory.Add(matchBytes * cap(s.matches)); err != nil {
		return err
	}

	if s.fewMatches() {
		return s.check(ctx, s.matches)
	}
	return s.scanPostings(ctx)
}

// postingsPerSeries is about how many postings can be scanned in the time that it takes to read one
// series. If fewer than one in so many series match, reading them is faster.
const postingsPerSeries = 32

// fewMatches reports whether reading the matching series is faster than scanning postings.
func (s labelSearch) fewMatches() bool {
	if s.block == nil {
		return len(s.matches) < s.sel.snapshot.byNo.held/postingsPerSeries
	}
	return s.c.fewMatches(s.matches, s.block.r.Meta().Series)
}

// scanPostings adds the missing items that a matching series has. They stay charged after the selection is closed.
func (s labelSearch) scanPostings(ctx context.Context) error {
	memory := budget.Meter{Read: budget.Of(ctx)}

	// Uncertain series must be read. Try the first of each item, and the others only if that leaves any missing.
	for _, firstOnly := range []bool{true, false} {
		var unchecked []uint32
		var pending []string // their items
		err := s.eachCandidate(ctx, func(item string, id uint32, state visibility) (bool, error) {
			if state == visible {
				return true, memory.Add(s.c.addItem(item))
			}
			unchecked = append(unchecked, id)
			if firstOnly {
				pending = append(pending, item)
			}
			return firstOnly, nil
		})
		if err := cmp.Or(err, memory.Flush()); err != nil {
			return err
		}

		if err := s.check(ctx, index.SortSet(unchecked)); err != nil || !slices.ContainsFunc(pending, s.c.lacks) {
			return err
		}
	}
	return nil
}

// eachCandidate calls fn with each missing item and its matching series that are not hidden, until fn returns true for
// that item.
func (s labelSearch) eachCandidate(ctx context.Context, fn func(item string, id uint32, state visibility) (done bool, _ error)) error {
	search := func(src labelSource, visibilityOf func(id uint32) (visibility, error)) error {
		return s.c.missing(src, func(item string, ids []uint32) (done bool, err error) {
			if ctx.Err() != nil {
				return false, context.Cause(ctx)
			}
			done = s.anyMatch(ids, func(id uint32) (stop bool) {
				var state visibility
				if state, err = visibilityOf(id); state != hidden {
					stop, err = fn(item, id, state)
				}
				return stop || err != nil
			})
			return done, err
		})
	}

	sel := s.sel
	if s.block == nil {
		return search(sel.headLabels(ctx), newHeadFilter(sel).visibilityOf)
	}
	return sel.readIndex(ctx, s.block, func() error {
		r := s.block.r.WithContext(ctx)
		var lists index.Source = r
		matches := math.MaxInt
		if !s.all {
			lists = r.Among(s.matches)
			matches = len(s.matches)
		}

		filter, err := sel.newBlockFilter(ctx, s.block, matches)
		if err != nil {
			return err
		}
		defer filter.close()

		src := labelSource{Source: index.Cancelable(ctx, lists), hasIsCheap: func(string) bool { return true }, ascending: true}
		return search(src, filter.visibilityOf)
	})
}

// anyMatch reports whether accept accepts one of the given series that match.
func (s labelSearch) anyMatch(ids []uint32, accept func(uint32) bool) bool {
	if s.all {
		return slices.ContainsFunc(ids, accept)
	}
	return index.AnyCommon(ids, s.matches, accept)
}

// check adds the labels of those series that Select would return.
func (s labelSearch) check(ctx context.Context, ids []uint32) error {
	return s.sel.eachBatch(ctx, s.block, ids, func(series []model.Series) error { return addLabels(ctx, s.c, series) })
}

// addLabels adds series to a result, which stays charged after the selection is closed.
func addLabels(ctx context.Context, c labelCollector, series []model.Series) error {
	size := 0
	for _, x := range series {
		size += c.addSeries(x.Key())
	}
	return budget.Of(ctx).Reserve(int64(size))
}
