package shard

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
)

// planner predicts which chunks of tiered blocks the reads of some series will need, on the assumption
// that all series are read in the same way and in order. A wrong prediction costs only requests.
type planner struct {
	sel    *Selection
	series []model.Series
	mu     struct {
		sync.Mutex
		plans map[readKind]*block.Plan
	}
}

// readKind is a way of reading series. Several selectors of a query can share one selection.
type readKind struct {
	windows   model.Windows // zero: all samples
	label     string        // series that differ only in it are read together
	fill      model.Fill
	columnar  bool // the reader accepts model.HistogramColumns
	exemplars bool // only exemplars are read
}

// planReads gives the series a planner if any of the blocks is tiered.
func (sel *Selection) planReads(series []model.Series, blocks []foundIn) {
	if !slices.ContainsFunc(blocks, func(in foundIn) bool { return in.b.r.Tiered() }) {
		return
	}
	p := &planner{sel: sel, series: slices.Clone(series)}
	p.mu.plans = map[readKind]*block.Plan{}
	for _, x := range series {
		x.(*selected).planner = p
	}
}

// plan returns the plan for a kind of read, or nil for a nil planner.
func (p *planner) plan(kind readKind) *block.Plan {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.plans[kind] == nil {
		p.mu.plans[kind] = p.sel.requests.NewPlan(func(ctx context.Context, add func(*block.Reader, *block.ChunkMeta)) {
			p.list(ctx, kind, add)
		})
	}
	return p.mu.plans[kind]
}

// windowsPlan is plan for a read of the senders with windows.
func (p *planner) windowsPlan(dst *model.Columns, w *model.Windows, senders []*selected) *block.Plan {
	if p == nil {
		return nil
	}
	kind := readKind{windows: *w, fill: dst.Fill, columnar: dst.Histograms != nil}
	if len(senders) > 1 {
		kind.label = differingLabel(senders[0].Key(), senders[1].Key())
	}
	return p.plan(kind)
}

// differingLabel returns the name of the first label in which two keys differ.
func differingLabel(a, b []byte) string {
	for len(a) > 0 || len(b) > 0 {
		nameA, valueA, restA, _ := model.NextKeyLabel(a)
		nameB, valueB, restB, _ := model.NextKeyLabel(b)
		switch {
		case len(a) == 0 || len(b) > 0 && string(nameB) < string(nameA):
			return string(nameB)
		case string(nameA) != string(nameB) || string(valueA) != string(valueB):
			return string(nameA)
		}
		a, b = restA, restB
	}
	return ""
}

// list implements block.ListFunc. It ignores errors, which the reads will report.
func (p *planner) list(ctx context.Context, kind readKind, add func(*block.Reader, *block.ChunkMeta)) {
	dst := &model.Columns{Context: ctx, Fill: kind.fill}
	s := p.sel.reader(dst)
	defer p.sel.release(s, dst)
	s.memory.Worker = nil // It must not be suspended, because the other workers wait for the list.

	for _, senders := range p.groups(kind.label) {
		if ctx.Err() != nil {
			return
		}
		end := int64(math.MaxInt64) // of the time range in which all chunks are needed
		if kind.windows != (model.Windows{}) {
			end = s.windowed.predict(s, dst, &kind.windows, senders, add)
		}
		if end == math.MaxInt64 && kind.columnar && len(senders) == 1 && s.hist.predict(s, dst, &kind.windows, senders[0], add) {
			continue
		}
		for _, x := range senders {
			x.listChunks(s, end, kind.exemplars, add)
		}
	}
}

// groups returns the series in order, with those that differ only in a label together.
func (p *planner) groups(label string) (groups [][]*selected) {
	sorted := slices.Clone(p.series)
	model.SortSeries(sorted)
	at := map[string]int{}
	var key []byte
	for _, s := range sorted {
		x := s.(*selected)
		if label != "" {
			key = model.AppendKeyWithout(key[:0], x.Key(), label)
			if i, ok := at[string(key)]; ok {
				groups[i] = append(groups[i], x)
				continue
			}
			at[string(key)] = len(groups)
		}
		groups = append(groups, []*selected{x})
	}
	return groups
}

// listChunks lists the chunks of tiered blocks that gather reads and that start before end.
func (x *selected) listChunks(s *seriesReader, end int64, exemplars bool, add func(*block.Reader, *block.ChunkMeta)) {
	members := []*selected{x}
	if x.group != nil {
		members = x.group.members
	}
	for _, y := range members {
		for _, p := range y.blocks {
			if !p.b.r.Tiered() || p.b.ref.MinT >= end {
				continue
			}
			s.metas, _ = s.block(p.b).Chunks(p.list, s.metas[:0], false)
			for i := range s.metas {
				if m := &s.metas[i]; m.MaxT >= x.sel.lo && m.MinT <= x.sel.hi && m.MinT < end && (!exemplars || m.Kind == chunk.Exemplars) {
					add(p.b.r, m)
				}
			}
		}
	}
}

// predict lists the chunks of tiered blocks that readWindows will decode. Like read, it tries statistics
// and rollups, but it decodes no chunk. It returns the time before which gather is used instead.
func (r *windowReader) predict(s *seriesReader, dst *model.Columns, w *model.Windows, senders []*selected, add func(*block.Reader, *block.ChunkMeta)) int64 {
	dst.Reset()
	defer r.clear()
	if !r.start(s, dst, w, senders) || r.listAll(w) != nil {
		return math.MaxInt64
	}
	covered, raw := int64(math.MinInt64), false
	for i, ref := range r.order {
		p, m := &r.parts[ref.part], &s.metas[ref.meta]
		from, _ := r.widen(m.MinT, m.MaxT)
		overlapped := r.overlapped(r.order[i:]) || i > 0 && (m.MinT <= covered || from <= covered && r.parts[r.order[i-1].part].sender != p.sender)
		covered = max(covered, m.MaxT)
		// Once a sum has been computed from samples that are not integers, it needs all of them.
		raw = raw && w.Need == model.NeedSum || overlapped || !r.summarize(ref)
		if p.b.r.Tiered() && (raw || r.expectsProbe(i)) {
			add(p.b.r, m)
		}
	}
	if r.intervals.senders != nil {
		return r.intervals.end
	}
	return math.MinInt64
}

// omitObject records that a read continues without a chunk that the object store did not return. It
// returns false if the read must fail. A rewrite has no plan, and must fail whatever its context allows.
func (r *seriesReader) omitObject(b *liveBlock, err error) bool {
	if r.plan == nil || !errors.Is(err, model.ErrObjectStore) {
		return false
	}
	o := model.ObjectOmissionsOf(r.ctx)
	if o != nil {
		o.AddObject(model.ObjectOmission{Shard: b.r.Meta().Shard, MinT: b.ref.MinT, MaxT: b.ref.MaxT, Cause: err.Error()})
	}
	return o != nil
}
