package shard

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// ReadWindows implements model.Series.
func (x *selected) ReadWindows(dst *model.Columns, w *model.Windows) error {
	if len(x.blocks) == 0 && reduce.Supports(w) {
		if p := x.plainHead(); p != nil {
			return x.readPlainHead(dst, w, p)
		}
	}
	if len(x.blocks) > 0 && x.readSummarized(dst, w) {
		return nil
	}
	histograms := x.hasHeadHistograms()
	if len(x.blocks) > 0 && !histograms {
		if out, err := readWindows(dst, w, []*selected{x}); out.OK || err != nil {
			return err
		}
	}
	plan := x.planner.windowsPlan(dst, w, nil)
	if dst.Histograms != nil && (len(x.blocks) > 0 || histograms) && x.readHistograms(dst, w, plan) {
		return nil
	}
	return x.read(dst, plan)
}

// ReadMerged implements model.MergeableSeries.
func (x *selected) ReadMerged(dst *model.Columns, w *model.Windows, senders []model.Series) (model.Merged, error) {
	all := make([]*selected, len(senders))
	for i, s := range senders {
		if all[i], _ = s.(*selected); all[i] == nil {
			return model.Merged{}, nil
		}
	}
	return readWindows(dst, w, all)
}

// errNotFloats means that a series has native histograms, which windowReader does not handle.
var errNotFloats = errors.New("the series has native histograms")

// readWindows reads one series, or the senders of an HA pair, unless they require gather.
func readWindows(dst *model.Columns, w *model.Windows, senders []*selected) (model.Merged, error) {
	sel := senders[0].sel
	s := sel.reader(dst)
	defer sel.release(s, dst)
	r := &s.windowed
	defer r.clear()
	if !r.start(s, dst, w, senders) {
		return model.Merged{}, nil
	}
	for _, x := range senders { // which can be in different shards
		r.plans = append(r.plans, x.planner.windowsPlan(dst, w, senders))
	}
	s.plan = r.plans[0]
	err := r.read(w)
	if errors.Is(err, reduce.ErrInexact) {
		all := *w
		all.Need = model.NeedAll
		dst.Reset()
		err = r.read(&all)
	}
	if err != nil {
		dst.Reset()
	}
	if errors.Is(err, errDeltas) && len(senders) == 1 {
		return model.Merged{OK: true}, senders[0].Read(dst)
	}
	if errors.Is(err, errNotFloats) || errors.Is(err, errDeltas) {
		return model.Merged{}, nil
	}
	return model.Merged{OK: true, Dropped: r.pending.outcome.Dropped, Switches: r.pending.outcome.Switches}, err
}

// needsGather reports whether the stored samples must be transformed in ways that only gather implements.
func (x *selected) needsGather() bool { return x.group != nil }

// windowReader passes the chunks of a series to a reducer in time order. For each chunk, it uses the
// cheapest source that is exact: nothing if the chunk is in no window, then its statistics, then its
// rollup, and finally its samples. Only chunks that overlap other samples are merged.
type windowReader struct {
	s       *seriesReader
	dst     *model.Columns
	senders []*selected
	room    [2]*selected  // for senders
	plans   []*block.Plan // by sender
	windows model.Windows
	newest  []newestStart // by sender
	search  startSearch

	reducer reduce.Reducer
	parts   []windowPart
	order   []chunkRef // by start time
	pending overlaps
	rollups rollupReader

	intervals intervalReader
}

// windowPart is one series in one block.
type windowPart struct {
	blockPart
	sender     int
	first, end int   // range of its chunks in seriesReader.metas
	minT, maxT int64 // samples outside this range must not be returned
	deletes    deletes
}

// chunkRef has indexes in windowReader.parts and seriesReader.metas.
type chunkRef struct{ part, meta int32 }

// start prepares a read, and returns false if the senders require gather.
func (r *windowReader) start(s *seriesReader, dst *model.Columns, w *model.Windows, senders []*selected) bool {
	r.s = s
	r.dst = dst
	r.senders = append(r.room[:0], senders...)
	r.plans = r.plans[:0]
	r.windows = *w
	return reduce.Supports(w) && (!slices.ContainsFunc(senders, (*selected).needsGather) || r.splitDownsampled())
}

// clear drops all references to the selection.
func (r *windowReader) clear() {
	clear(r.parts)
	clear(r.plans)
	clear(r.room[:])
	r.intervals.senders = nil
	r.s = nil
	r.dst = nil
	r.senders = nil
	r.rollups.release()
	r.reducer.Release()
}

// listAll finds the chunks of all senders, and sorts them by time.
func (r *windowReader) listAll(w *model.Windows) error {
	r.reducer.Reset(r.dst, w)
	r.pending.reset(len(r.senders))
	r.parts = r.parts[:0]
	r.order = r.order[:0]
	r.s.metas = r.s.metas[:0]
	r.rollups.part = nil
	r.search.done = false
	r.newest = append(r.newest[:0], make([]newestStart, len(r.senders))...)

	for sender, x := range r.senders {
		if err := r.list(sender, x); err != nil {
			return err
		}
	}
	metas := r.s.metas
	byTime := func(a, b chunkRef) int { return cmp.Compare(metas[a.meta].MinT, metas[b.meta].MinT) }
	if !slices.IsSortedFunc(r.order, byTime) {
		slices.SortFunc(r.order, byTime)
	}
	return nil
}

func (r *windowReader) read(w *model.Windows) error {
	if err := r.listAll(w); err != nil {
		return err
	}
	if err := r.allocateAll(w); err != nil {
		return err
	}
	if err := r.readDownsampled(); err != nil {
		return err
	}
	for i := range r.order {
		if err := r.readChunk(r.order[i:]); err != nil {
			return err
		}
		if err := r.s.memory.GrowTo(floatBytes * len(r.dst.T)); err != nil {
			return err
		}
	}
	for i := range r.parts { // otherwise, memory would grow with the number of blocks
		p := &r.parts[i]
		p.b.r.ReleasePages(r.s.metas[p.first:p.end])
	}
	if err := r.pending.flush(&r.reducer, math.MaxInt64); err != nil {
		return err
	}
	return r.reducer.Finish()
}

// allocateAll charges for the result and allocates it, if it will have all samples of many chunks. Growing the columns
// would leave several times their size as garbage, and a worker that must wait for memory would already hold some.
func (r *windowReader) allocateAll(w *model.Windows) error {
	const fewChunks = 8
	hasGaps := w.Count > 1 && w.Step > w.Width
	returnsAll := w.Need == model.NeedAll && !hasGaps && r.dst.Drain == nil
	if !returnsAll || len(r.senders) > 1 || len(r.order) <= fewChunks {
		return nil
	}

	samples := 0
	for _, ref := range r.order {
		samples += r.s.metas[ref.meta].Count
	}
	if err := r.s.memory.GrowTo(floatBytes * samples); err != nil {
		return err
	}

	if samples > cap(r.dst.T) {
		samples += samples / 16 // for the head, and for the next series
		r.dst.T = slices.Grow(r.dst.T, samples)
		r.dst.V = slices.Grow(r.dst.V, samples)
	}
	return nil
}

// widen returns the time range in which the samples of other senders affect those of a time range, or are affected by them.
func (r *windowReader) widen(minT, maxT int64) (int64, int64) {
	if len(r.senders) == 1 {
		return minT, maxT
	}

	t := wholeBuckets(minT, maxT)
	if t.MinT > math.MinInt64+2*pair.Bucket {
		t.MinT = min(t.MinT-pair.Margin, pair.Floor(minT-pair.Margin))
	}
	if t.MaxT < math.MaxInt64-pair.Margin {
		t.MaxT += pair.Margin
	}
	return t.MinT, t.MaxT
}

// list finds the chunks of a series that are in any window, and decodes its head.
func (r *windowReader) list(sender int, x *selected) (err error) {
	sel := x.sel
	ks, gone := x.visibility()
	from, to := r.widen(r.reducer.Span())
	first := len(r.parts)
	for _, bp := range x.blocks {
		p := windowPart{blockPart: bp, sender: sender, deletes: gone}
		// The reducer ignores samples outside the windows, so such bounds need not be enforced.
		if p.minT, p.maxT = ks.span(bp.b.ref.ToIndex, sel.minT, sel.maxT); p.minT <= from {
			p.minT = math.MinInt64
		}
		if p.maxT >= to {
			p.maxT = math.MaxInt64
		}
		r.parts = append(r.parts, p)
	}
	slices.SortFunc(r.parts[first:], func(a, b windowPart) int { return cmp.Compare(a.b.ref.MinT, b.b.ref.MinT) })
	for i := first; i < len(r.parts); i++ {
		if err := r.listChunks(i); err != nil {
			return sel.q.blocks.suspect(r.parts[i].b, err)
		}
	}
	if len(x.heads) == 0 {
		return nil
	}
	return r.addHead(sender, ks, gone)
}

func (r *windowReader) listChunks(part int) (err error) {
	p, s := &r.parts[part], r.s
	p.first, p.end = len(s.metas), len(s.metas)
	if !r.reducer.Touches(r.widen(p.b.ref.MinT, p.b.ref.MaxT)) {
		return nil
	}
	if s.metas, err = s.block(p.b).Chunks(p.list, s.metas, true); err != nil {
		s.metas = s.metas[:p.first]
		return s.orOmit(p.b, err)
	}
	p.end = len(s.metas)
	for i := p.first; i < p.end; i++ {
		m := &s.metas[i]
		if m.Kind == chunk.Exemplars || m.MaxT < p.minT || m.MinT > p.maxT || !r.reducer.Touches(r.widen(m.MinT, m.MaxT)) {
			continue
		}
		if m.Kind != chunk.Floats {
			return errNotFloats
		}
		r.order = append(r.order, chunkRef{int32(part), int32(i)})
	}
	return nil
}

// readChunk processes the first of the remaining chunks.
func (r *windowReader) readChunk(rest []chunkRef) error {
	p, m := &r.parts[rest[0].part], &r.s.metas[rest[0].meta]
	alone := !r.overlapped(rest)
	complete := m.MinT // no later chunk affects the samples before it
	if !alone && len(r.senders) > 1 && complete > math.MinInt64+2*pair.Bucket {
		complete = pair.Floor(complete - pair.Margin)
	}
	if complete > math.MinInt64 {
		if err := r.pending.flush(&r.reducer, complete-1); err != nil {
			return err
		}
	}

	if alone {
		if summarized, err := r.summarizeWithStart(rest[0]); summarized || err != nil {
			return err
		}
	}

	c, err := r.decode(p, m)
	if err != nil {
		return r.senders[p.sender].sel.q.blocks.suspect(p.b, err)
	}
	starts, err := requestedStarts(&r.windows, c.ST)
	if err != nil {
		return err
	}

	if alone {
		return r.reducer.AddWithStarts(c.T, c.V, starts, &m.Stats)
	}
	rank := slices.IndexFunc(r.senders[p.sender].blocks, func(b blockPart) bool { return b.b == p.b })
	r.pending.add(p.sender, rank, c.T, c.V, starts)
	return nil
}

// whole reports whether all samples of a chunk are visible.
func (p *windowPart) whole(m *block.ChunkMeta) bool {
	return p.minT <= m.MinT && m.MaxT <= p.maxT && !p.deletes.overlap(p.b.ref.ToIndex, m.MinT, m.MaxT)
}

// summarize adds a chunk from its statistics or its rollup, and returns false if neither is exact.
func (r *windowReader) summarize(ref chunkRef) bool {
	p, m := &r.parts[ref.part], &r.s.metas[ref.meta]
	return p.whole(m) && (r.reducer.AddStats(m.MinT, m.MaxT, &m.Stats) || r.addRollup(p, int(ref.meta)-p.first, m))
}

// overlapped reports whether the first of the remaining chunks must be merged with other samples.
func (r *windowReader) overlapped(rest []chunkRef) bool {
	sender, m := r.parts[rest[0].part].sender, &r.s.metas[rest[0].meta]
	from, to := r.widen(m.MinT, m.MaxT)
	for _, next := range rest[1:] {
		t := r.s.metas[next.meta].MinT
		if t > to {
			break
		}
		if t <= m.MaxT || r.parts[next.part].sender != sender {
			return true
		}
	}
	return r.pending.any(sender, model.TimeRange{MinT: m.MinT, MaxT: m.MaxT}, model.TimeRange{MinT: from, MaxT: to})
}

// decode returns the visible samples of a chunk, which are valid until the next call.
func (r *windowReader) decode(p *windowPart, m *block.ChunkMeta) (*model.Columns, error) {
	s := r.s
	s.m.reset()
	s.m.begin()
	s.plan = r.plans[p.sender]
	data, err := s.chunk(p.b, m)
	if err != nil {
		return &s.m.cols, s.orOmit(p.b, err)
	}
	if err := s.decode(m, data); err != nil {
		return nil, fmt.Errorf("block %s: %w", p.b.r.Meta().ID, err)
	}
	if !p.whole(m) {
		p.deletes.filter(p.b.ref.ToIndex, &s.m, nil, 0)
		s.m.drop(func(t int64) bool { return t < p.minT || t > p.maxT })
	}
	return &s.m.cols, nil
}

// addRollup adds the chunk with an index in its part from the block's rollups, if that is exact.
func (r *windowReader) addRollup(p *windowPart, index int, m *block.ChunkMeta) bool {
	file := p.b.rollups.Load()
	if file == nil || !r.reducer.Aligned(m.MinT, m.MaxT, file.Grid) {
		return false
	}
	added, err := false, r.rollups.seek(r.s.ctx, file, p, index)
	if err == nil {
		added, err = r.rollups.add(&r.reducer, m, &r.dst.Bytes)
	}
	if err != nil {
		r.rollups.part = nil
		r.senders[p.sender].sel.q.blocks.discardRollups(r.s.ctx, p.b, file, err)
	}
	return added
}
