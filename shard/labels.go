package shard

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/strandline-db/strandline/shard/index"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Label queries are served from postings. Postings do not record time ranges, deletes or retention,
// so a name or value counts only after one of its series has passed the same checks as in a
// selection. One series per name or value is usually enough, however many blocks contain it.

// LabelNames returns the sorted label names of the series that Select would return.
func (s *Shard) LabelNames(ctx context.Context, req *model.SelectRequest) ([]string, error) {
	names := labelNames{}
	err := s.querier.collectLabels(ctx, req, names)
	return sortedKeys(names), err
}

// LabelValues returns the sorted values of one label of the series that Select would return.
func (s *Shard) LabelValues(ctx context.Context, name string, req *model.SelectRequest) ([]string, error) {
	values := labelValues{name, map[string]struct{}{}}
	err := s.querier.collectLabels(ctx, req, values)
	return sortedKeys(values.set), err
}

func sortedKeys(set map[string]struct{}) []string {
	keys := slices.AppendSeq(make([]string, 0, len(set)), maps.Keys(set))
	slices.Sort(keys)
	return keys
}

// labelCollector accumulates the result of a label query.
type labelCollector interface {
	// add adds the labels of a series to the result, and returns the bytes by which it has grown.
	add(key []byte) int
	// missing calls fn with the postings of each name or value in src that is not in the result.
	missing(src index.Source, fn func(ids []uint32)) error
	len() int
}

type labelNames map[string]struct{}

func (c labelNames) len() int { return len(c) }

func (c labelNames) add(key []byte) (size int) {
	for len(key) > 0 {
		name, _, rest, ok := model.NextKeyLabel(key)
		if !ok {
			break
		}
		if _, seen := c[string(name)]; !seen {
			c[string(name)], size = struct{}{}, size+setEntryBytes+len(name)
		}
		key = rest
	}
	return size
}

func (c labelNames) missing(src index.Source, fn func(ids []uint32)) error {
	names, err := src.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if _, seen := c[name]; seen {
			continue
		}
		ids, err := src.Has(name)
		if err != nil {
			return err
		}
		fn(ids)
	}
	return nil
}

type labelValues struct {
	name string
	set  map[string]struct{}
}

func (c labelValues) len() int { return len(c.set) }

func (c labelValues) add(key []byte) (size int) {
	v := model.KeyValue(key, c.name)
	if _, seen := c.set[string(v)]; v != nil && !seen {
		c.set[string(v)], size = struct{}{}, setEntryBytes+len(v)
	}
	return size
}

func (c labelValues) missing(src index.Source, fn func(ids []uint32)) error {
	isMissing := func(v string) bool { _, seen := c.set[v]; return !seen }
	return src.Values(c.name, "", isMissing, func(_ string, ids []uint32) error { fn(ids); return nil })
}

func (q *querier) collectLabels(ctx context.Context, req *model.SelectRequest, c labelCollector) (err error) {
	sel := q.hold().fix([]*model.SelectRequest{req}, false)[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	if req.MaxSeries > 0 { // the series must be counted
		if err := sel.Fill(ctx); err != nil {
			return err
		}
		return addLabels(ctx, c, sel.Series)
	}
	matches, err := sel.searchHead(ctx)
	if err != nil {
		return err
	}
	if err := (labelSearch{sel, c, nil, matches}).run(ctx); err != nil {
		return err
	}
	sel.EndSnapshot()
	if _, err := sel.Find(ctx); err != nil {
		return err
	}
	for _, in := range sel.found.blocks {
		if err := (labelSearch{sel, c, in.b, in.ords}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// labelSearch collects labels from the head or from one block.
type labelSearch struct {
	sel     *Selection
	c       labelCollector
	block   *liveBlock // nil: the head
	matches []uint32   // series numbers or ordinals, sorted
}

// postingsPerSeries is about how many postings can be scanned in the time that it takes to read one
// series. If fewer than one in so many series match, reading them is faster.
const postingsPerSeries = 32

func (s labelSearch) run(ctx context.Context) error {
	var series int
	if s.block != nil {
		series = s.block.r.Meta().Series
	} else {
		series = s.sel.snapshot.byNo.held
	}
	if len(s.matches) == 0 || len(s.matches) < series/postingsPerSeries {
		return s.check(ctx, s.matches)
	}
	// Try the first series of each missing name or value. If that leaves any missing, try the others.
	for _, limit := range []int{1, len(s.matches)} {
		ids, lists, err := s.candidates(ctx, limit)
		before := s.c.len()
		if err == nil {
			err = s.check(ctx, ids)
		}
		if err != nil || s.c.len()-before == lists {
			return err
		}
	}
	return nil
}

// candidates returns up to limit matching series for each missing name or value, and the number of
// names or values that have any.
func (s labelSearch) candidates(ctx context.Context, limit int) (ids []uint32, lists int, err error) {
	take := func(postings []uint32) {
		start := len(ids)
		for _, id := range postings {
			if _, ok := slices.BinarySearch(s.matches, id); ok {
				if ids = append(ids, id); len(ids)-start == limit {
					break
				}
			}
		}
		if len(ids) > start {
			lists++
		}
	}
	if s.block == nil {
		err = s.c.missing(index.Cancelable(ctx, snapshotIndex{s.sel.q.head, s.sel.snapshot}), take)
	} else {
		err = s.sel.readIndex(ctx, s.block, func() error { return s.c.missing(index.Cancelable(ctx, s.block.r.WithContext(ctx)), take) })
	}
	slices.Sort(ids)
	return slices.Compact(ids), lists, err
}

// check adds the labels of those series that Select would return.
func (s labelSearch) check(ctx context.Context, ids []uint32) error {
	for batch := range slices.Chunk(ids, takeBatch) {
		s.sel.pieces = []found{{head: batch}}
		if s.block != nil {
			s.sel.pieces[0] = found{blocks: []foundIn{{s.block, batch}}}
		}
		series, err := s.sel.Piece(ctx, 0)
		if err == nil {
			err = addLabels(ctx, s.c, series)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addLabels adds series to a result, which stays charged after the selection is closed.
func addLabels(ctx context.Context, c labelCollector, series []model.KeyedSeries) error {
	size := 0
	for _, x := range series {
		size += c.add(x.Key())
	}
	return budget.Of(ctx).Reserve(int64(size))
}
