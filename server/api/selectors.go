package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// selectorBatch is the number of selectors that are looked up at one instant. Their selections are
// in memory together, and each can contain every series.
const selectorBatch = 16

// stringBytes is the memory of a string in a growing slice, without its text. In a map, it is twice that.
const stringBytes = 24

// seriesFilter removes the duplicates among the series of several selectors. Nil removes nothing.
type seriesFilter struct {
	seen   map[string]struct{}
	memory budget.Meter
}

// newSeriesFilter returns a filter for the given number of selectors. It must be closed.
func newSeriesFilter(ctx context.Context, selectors int) *seriesFilter {
	if selectors < 2 {
		return nil
	}
	return &seriesFilter{seen: map[string]struct{}{}, memory: budget.Meter{Read: budget.Of(ctx)}}
}

// add reports whether it is called with these labels for the first time.
func (f *seriesFilter) add(ls labels.Labels) (bool, error) {
	if f == nil {
		return true, nil
	}
	var buf [1024]byte
	key := ls.Bytes(buf[:0])
	if _, seen := f.seen[string(key)]; seen {
		return false, nil
	}
	f.seen[string(key)] = struct{}{}
	return true, f.memory.Add(len(key) + 2*stringBytes)
}

func (f *seriesFilter) close() {
	if f != nil {
		f.memory.ReleaseTo(0)
	}
}

// eachSeries calls fn for the series that pass the filter, with the index of their request, and stops
// each request at its Limit. A large selection is in memory one piece at a time.
func eachSeries(ctx context.Context, r model.Reader, reqs []*model.SelectRequest, filter *seriesFilter, fn func(int, model.Series, labels.Labels) error) error {
	streams, err := r.SelectStreams(ctx, reqs, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	for i, stream := range streams {
		limit := reqs[i].Limit
		for piece, n := 0, 0; piece < stream.Pieces && (limit == 0 || n < limit); piece++ {
			list, err := stream.Piece(ctx, piece)
			if err := cmp.Or(err, context.Cause(ctx), reqs[i].Allows(n+len(list))); err != nil {
				return err
			}
			if limit > 0 {
				list = list[:min(len(list), limit-n)]
			}
			n += len(list)
			for _, s := range list {
				ls := s.Labels()
				first, err := filter.add(ls)
				if first && err == nil {
					err = fn(i, s, ls)
				}
				if err != nil {
					return err
				}
			}
		}
		stream.Close()
	}
	return nil
}

// eachLabels calls fn once for each series that any of the requests selects.
func eachLabels(ctx context.Context, r model.Reader, reqs []*model.SelectRequest, fn func(labels.Labels) error) error {
	filter := newSeriesFilter(ctx, len(reqs))
	defer filter.close()
	for batch := range slices.Chunk(reqs, selectorBatch) {
		if err := eachSeries(ctx, r, batch, filter, func(_ int, _ model.Series, ls labels.Labels) error { return fn(ls) }); err != nil {
			return err
		}
	}
	return nil
}

// unionReader returns a reader whose memory does not grow with the number of overlapping selectors. All requests of a
// call must have the same time range. The streams of up to selectorBatch requests can overlap.
func unionReader(r model.Reader) model.Reader {
	union := func(ctx context.Context, reqs []*model.SelectRequest, next model.SelectFunc) ([]*model.Stream, error) {
		if len(reqs) <= selectorBatch {
			return next(ctx, reqs)
		}
		return model.Streams(selectDistinct(ctx, r, reqs))
	}
	return model.Wrap(r, model.Middleware{Select: union})
}

// selectDistinct is like model.SelectAll, but returns each series only for the first request that selects it.
func selectDistinct(ctx context.Context, r model.Reader, reqs []*model.SelectRequest) ([]*model.Selection, error) {
	var out []*model.Selection
	filter := newSeriesFilter(ctx, len(reqs))
	defer filter.close()
	for batch := range slices.Chunk(reqs, selectorBatch) {
		sels, err := model.SelectAll(ctx, r, batch)
		for _, sel := range sels {
			distinct := &model.Selection{Release: sel.Close}
			for i := 0; i < len(sel.Series) && err == nil; i++ {
				var first bool
				if first, err = filter.add(sel.Series[i].Labels()); first {
					distinct.Series = append(distinct.Series, sel.Series[i])
				}
			}
			if len(distinct.Series) == 0 {
				distinct.Close()
			}
			out = append(out, distinct)
		}
		if err != nil {
			model.CloseAll(out)
			return nil, err
		}
	}
	return out, nil
}

// unionOf returns the sorted, distinct strings that list returns for the selectors, or for all
// series if there are no selectors.
func unionOf(ctx context.Context, sets [][]*labels.Matcher, list func(context.Context, []*labels.Matcher) ([]string, error)) ([]string, error) {
	if len(sets) == 0 {
		sets = [][]*labels.Matcher{nil}
	}
	var all []string
	distinct, memory := 0, budget.Meter{Read: budget.Of(ctx)}
	for i, ms := range sets {
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		listCtx, read := budget.Part(ctx)
		part, err := list(listCtx, ms)
		read.Close() // Duplicates must not stay charged.
		if err != nil {
			return nil, err
		}
		// Compacting whenever the list has doubled bounds both the memory and the time for sorting.
		if all = append(all, part...); len(all) > 2*distinct || i == len(sets)-1 {
			slices.Sort(all)
			all = slices.Compact(all)
			distinct = len(all)
			size := cap(all) * stringBytes
			for _, s := range all {
				size += len(s)
			}
			if err := memory.GrowTo(size); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}
