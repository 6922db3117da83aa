package promstorage

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/allowance"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/shard/model"
)

// maxPooledSamples is the capacity of the largest columns that are reused: 16 MiB of timestamps and values.
const maxPooledSamples = 1 << 20

// Querier implements storage.Querier.
type Querier struct {
	source     *Queryable
	mint, maxt int64
	samples    atomic.Int64 // decoded and held
	selecting  sync.Mutex   // held by selectPending
	mu         struct {
		sync.Mutex
		pending    []*seriesSet
		selections []*model.Selection
		iterators  []*iterator
	}
}

// Select implements storage.Querier. The series are always sorted.
func (q *Querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, ms ...*labels.Matcher) storage.SeriesSet {
	if v := q.source.Computed.Find(ms); v != nil {
		return &computedSet{list: v.Select(), notes: notes.Decode(q.source.Notes), cost: footprint.SelectorOf(ctx, ms)}
	}
	return q.SelectWith(ctx, q.source.Access, hints, ms)
}

// SelectWith selects stored series with another access than that of the Queryable.
func (q *Querier) SelectWith(ctx context.Context, access Access, hints *storage.SelectHints, ms []*labels.Matcher) storage.SeriesSet {
	return q.addPending(ctx, access, hints, ms)
}

func (q *Querier) addPending(ctx context.Context, access Access, hints *storage.SelectHints, ms []*labels.Matcher) *seriesSet {
	req := &model.SelectRequest{MinT: q.mint, MaxT: q.maxt, Matchers: ms, MaxSeries: q.source.Limits.MaxSeries}
	s := &seriesSet{selection: &selection{q: q, ctx: ctx, req: req}, pending: true, allowance: access.Allowance,
		use: useOf(access.Recorder, hints), cost: footprint.SelectorOf(ctx, ms)}
	if hints != nil {
		req.MinT = hints.Start
		req.MaxT = hints.End
		s.limit = hints.Limit
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.pending = append(q.mu.pending, s)
	return s
}

// selectPending sets the series or the error of all pending sets, from one snapshot.
func (q *Querier) selectPending(ctx context.Context, limit allowance.Allowance) {
	q.selecting.Lock()
	defer q.selecting.Unlock()
	q.mu.Lock()
	sets := q.mu.pending
	q.mu.pending = nil
	q.mu.Unlock()
	if len(sets) == 0 {
		return // a concurrent call has selected them
	}
	reqs, indexes := distinctRequests(sets)
	sels, err := model.SelectAll(ctx, limit.Wrap(q.source.Reader), reqs)
	q.pin(sels...)
	for i, s := range sets {
		s.err = err
		if err == nil {
			s.list = sels[indexes[i]].Series
		}
		if s.limit > 0 && len(s.list) > s.limit {
			s.list = s.list[:s.limit]
		}
	}
}

// distinctRequests returns the requests of sets without duplicates, and the index of each set's request.
func distinctRequests(sets []*seriesSet) (reqs []*model.SelectRequest, indexes []int) {
	for _, s := range sets {
		i := slices.IndexFunc(reqs, s.selection.req.Equal)
		if i < 0 {
			i = len(reqs)
			reqs = append(reqs, s.selection.req)
		}
		indexes = append(indexes, i)
	}
	return reqs, indexes
}

// pin keeps selections until Close.
func (q *Querier) pin(sels ...*model.Selection) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.selections = append(q.mu.selections, sels...)
}

// LabelValues implements storage.LabelQuerier.
func (q *Querier) LabelValues(ctx context.Context, name string, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	vals, err := q.source.Reader.LabelValues(ctx, name, q.labelRequest(hints, ms))
	vals, _ = hints.ApplyLimit(vals)
	return vals, nil, err
}

// LabelNames implements storage.LabelQuerier.
func (q *Querier) LabelNames(ctx context.Context, hints *storage.LabelHints, ms ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	names, err := q.source.Reader.LabelNames(ctx, q.labelRequest(hints, ms))
	names, _ = hints.ApplyLimit(names)
	return names, nil, err
}

func (q *Querier) labelRequest(hints *storage.LabelHints, ms []*labels.Matcher) *model.SelectRequest {
	req := &model.SelectRequest{MinT: q.mint, MaxT: q.maxt, Matchers: ms}
	if hints != nil {
		req.LabelLimit = hints.Limit
	}
	return req
}

// Close implements storage.LabelQuerier. It releases the selections and the columns, and is idempotent.
func (q *Querier) Close() error {
	q.recycle()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.mu.selections {
		s.Close()
	}
	q.mu.selections = nil
	return nil
}

// recycle returns the columns to the pool. The existing iterators must not be used afterwards.
func (q *Querier) recycle() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, it := range q.mu.iterators {
		if cap(it.cols.T)+cap(it.cols.Hist) <= maxPooledSamples {
			it.cols.Reset()
			it.cols.Context = nil
			q.source.pool.Put(it.cols)
		}
		it.cols = &model.Columns{}
		q.release(it.held)
		it.held = 0
		it.memory.ReleaseTo(0)
	}
	q.mu.iterators = nil
}

func (q *Querier) newIterator() *iterator {
	cols := q.source.pool.Get()
	if cols == nil {
		cols = &model.Columns{}
	}
	it := &iterator{q: q, cols: cols}
	q.mu.Lock()
	q.mu.iterators = append(q.mu.iterators, it)
	q.mu.Unlock()
	return it
}

// hold counts n decoded samples against the limit, until release is called for them.
func (q *Querier) hold(n int64) error {
	if held := q.samples.Add(n); q.source.Limits.MaxSamples > 0 && held > q.source.Limits.MaxSamples {
		return &model.LimitError{What: "samples", Limit: q.source.Limits.MaxSamples, Flag: "query-max-samples"}
	}
	return nil
}

func (q *Querier) release(n int64) { q.samples.Add(-n) }

// seriesSet is the result of a Select.
type seriesSet struct {
	selection *selection
	allowance allowance.Allowance
	use       use
	cost      *footprint.Selector // nil unless the Prometheus engine reads the series
	limit     int                 // series; 0: none
	pending   bool                // the series have not been requested yet
	list      []model.Series
	next      int
	deltas    deltaState
	err       error
}

// series returns the series, which it selects on the first call.
func (s *seriesSet) series() ([]model.Series, error) {
	if s.pending {
		s.selection.q.selectPending(s.selection.ctx, s.allowance)
		s.pending = false
	}
	return s.list, s.err
}

// Next implements storage.SeriesSet.
func (s *seriesSet) Next() bool {
	if list, err := s.series(); err == nil && s.next == 0 && s.cost != nil {
		s.err = s.cost.Start(list, &model.Columns{Context: s.selection.ctx, Fill: downsampled.Fill(s.use.function)})
	}
	s.next++
	return s.err == nil && s.next <= len(s.list)
}

// At implements storage.SeriesSet.
func (s *seriesSet) At() storage.Series {
	return &series{Series: s.list[s.next-1], selection: s.selection, use: s.use, cost: s.cost, deltas: &s.deltas}
}

// Err implements storage.SeriesSet.
func (s *seriesSet) Err() error {
	_, err := s.series()
	return err
}

// Warnings implements storage.SeriesSet.
func (*seriesSet) Warnings() annotations.Annotations { return nil }
