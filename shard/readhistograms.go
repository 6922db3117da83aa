package shard

import (
	"cmp"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
)

// errNeedsMerge means that the histograms of a series cannot be read chunk by chunk.
var errNeedsMerge = errors.New("the histograms must be merged with other samples or filtered")

// histogramReader reads the native histograms of a series into model.HistogramColumns. It handles
// the usual case: chunks that do not overlap, no pending deletes, and no floats except stale markers.
type histogramReader struct {
	s       *seriesReader
	dst     *model.Columns
	parts   []windowPart
	sources []histogramSource // by time
	stale   []int64           // timestamps of float stale markers, sorted
	out     histogramReducer
	windows model.Windows
	search  startSearch

	chunk   chunk.Histograms
	counts  []int64 // of the rollup in chunk
	rollups rollupReader
	enc     chunk.Encoder
	plain   blobColumns
	buf     []byte
}

// histogramSource is a chunk in a block or in the head, or a tail of the head.
type histogramSource struct {
	minT, maxT int64
	part       int // index in histogramReader.parts
	meta       int // index in seriesReader.metas, if it is in a block
	data       []byte
	tail       *headHistograms
}

func (x *selected) hasHeadHistograms() bool {
	for i := range x.heads {
		if x.heads[i].hasHistograms() {
			return true
		}
	}
	return false
}

// readHistograms is ReadWindows for a caller that accepts columns of histograms. If it returns false,
// dst is empty and the caller must use Read, which also reports or skips unreadable blocks.
func (x *selected) readHistograms(dst *model.Columns, w *model.Windows, plan *block.Plan) bool {
	s := x.sel.reader(dst)
	defer x.sel.release(s, dst)
	r := &s.hist
	defer r.clear()
	if s.plan = plan; !r.start(s, dst, w, x) {
		return false
	}
	if r.read(x) != nil {
		dst.Reset()
		return false
	}
	return true
}

// start prepares a read, and returns false if the series has no histograms or requires gather.
func (r *histogramReader) start(s *seriesReader, dst *model.Columns, w *model.Windows, x *selected) bool {
	r.s, r.dst = s, dst
	r.windows = *w
	r.search.done = false
	if x.needsGather() || !reduce.Supports(w) || r.list(x) != nil || len(r.sources) == 0 {
		return false
	}
	r.out.reset(&s.dec, dst, w, r.stale)
	return true
}

// predict lists the chunks of tiered blocks that readHistograms will decode, unless it returns false.
func (r *histogramReader) predict(s *seriesReader, dst *model.Columns, w *model.Windows, x *selected, add func(*block.Reader, *block.ChunkMeta)) bool {
	defer r.clear()
	if !r.start(s, dst, w, x) {
		return false
	}
	for i, src := range r.sources {
		expectsProbe := w.Starts == model.AllStarts || w.Starts != model.NoStarts && i == len(r.sources)-1
		if p := &r.parts[src.part]; p.b != nil && p.b.r.Tiered() && (expectsProbe || !r.openRollup(x, p, src.meta)) {
			add(p.b.r, &s.metas[src.meta])
		}
	}
	return true
}

// clear drops all references to the selection.
func (r *histogramReader) clear() {
	clear(r.parts)
	clear(r.sources)
	r.plain.reset()
	r.out.release()
	r.s = nil
	r.dst = nil
	r.rollups.release()
	r.parts = r.parts[:0]
	r.sources = r.sources[:0]
	r.stale = r.stale[:0]
}

// list finds the sources and the stale markers in the selection's range.
func (r *histogramReader) list(x *selected) error {
	ks, gone := x.visibility()
	r.s.metas = r.s.metas[:0]
	addPart := func(bp blockPart, to uint64, minT, maxT int64) (deleted bool) {
		p := windowPart{blockPart: bp}
		p.minT, p.maxT = ks.span(to, x.sel.minT, x.sel.maxT)
		r.parts = append(r.parts, p)
		return gone.overlap(to, max(minT, p.minT), min(maxT, p.maxT))
	}
	for _, bp := range x.blocks {
		if addPart(bp, bp.b.ref.ToIndex, bp.b.ref.MinT, bp.b.ref.MaxT) {
			return errNeedsMerge
		}
		if err := r.listBlock(&r.parts[len(r.parts)-1]); err != nil {
			return err
		}
	}
	for i := range x.heads {
		if h := &x.heads[i]; addPart(blockPart{}, h.to, h.minT, h.maxT) {
			return errNeedsMerge
		}
		if err := r.listHead(&r.parts[len(r.parts)-1], x.heads[i].store); err != nil {
			return err
		}
	}
	slices.Sort(r.stale)
	r.stale = slices.Compact(r.stale)
	slices.SortFunc(r.sources, func(a, b histogramSource) int { return cmp.Compare(a.minT, b.minT) })
	for i := 1; i < len(r.sources); i++ {
		if r.sources[i].minT <= r.sources[i-1].maxT {
			return errNeedsMerge
		}
	}
	return nil
}

// addSource adds a source of the last part, unless none of its samples are visible.
func (r *histogramReader) addSource(src histogramSource) {
	src.part = len(r.parts) - 1
	if p := &r.parts[src.part]; src.maxT >= p.minT && src.minT <= p.maxT {
		r.sources = append(r.sources, src)
	}
}

func (r *histogramReader) listBlock(p *windowPart) (err error) {
	s := r.s
	p.first = len(s.metas)
	if s.metas, err = s.block(p.b).Chunks(p.list, s.metas, true); err != nil {
		return err
	}
	p.end = len(s.metas)
	s.m.reset()
	for i := p.first; i < p.end; i++ {
		switch m := &s.metas[i]; {
		case m.Kind == chunk.Exemplars || m.MaxT < p.minT || m.MinT > p.maxT:
		case m.Kind == chunk.Blobs:
			r.addSource(histogramSource{minT: m.MinT, maxT: m.MaxT, meta: i})
		case m.Kind == chunk.Floats && m.Stats.NaNs == m.Count:
			data, err := s.block(p.b).Chunk(m)
			if err == nil {
				err = s.decode(m, data)
			}
			if err != nil {
				return err
			}
		default:
			return errNeedsMerge
		}
	}
	return r.addStale(p)
}

func (r *histogramReader) listHead(p *windowPart, a store) error {
	if a.hasHistograms() {
		if slices.ContainsFunc(a.more.hist, func(b blob) bool { return p.minT <= b.t && b.t <= p.maxT }) {
			return errNeedsMerge
		}
		h := a.more.inOrder
		for _, c := range h.chunks {
			r.addSource(histogramSource{minT: c.minT, maxT: c.maxT, data: c.data})
		}
		if h.samples > 0 {
			r.addSource(histogramSource{minT: h.tailMinT, maxT: h.last.t, tail: h})
		}
	}
	r.s.m.reset()
	a.more = nil // only the floats remain
	if err := a.readWithin(&r.s.dec, &r.s.m, p.minT, p.maxT); err != nil {
		return err
	}
	return r.addStale(p)
}

// addStale adds the visible floats that have just been decoded, which must be stale markers.
func (r *histogramReader) addStale(p *windowPart) error {
	c := &r.s.m.cols
	for i, t := range c.T {
		if t < p.minT || t > p.maxT {
			continue
		}
		if !value.IsStaleNaN(c.V[i]) {
			return errNeedsMerge
		}
		r.stale = append(r.stale, t)
	}
	return nil
}

func (r *histogramReader) read(x *selected) error {
	for i := range r.sources {
		src := &r.sources[i]
		p, err := &r.parts[src.part], error(nil)
		switch {
		case src.tail != nil:
			r.plain.reset()
			for b := range src.tail.eachInTail {
				r.plain.add(b)
			}
			err = r.addPlain(p)
		case src.data != nil:
			err = r.addChunk(p, src.data)
		default:
			err = r.addFromBlock(x, p, src.meta)
		}
		if h := r.dst.Histograms; err == nil {
			err = r.s.memory.GrowTo(histogramBytes*len(h.T) + 8*len(h.Buckets))
		}
		if err != nil {
			return err
		}
	}
	for i := range x.blocks {
		p := &r.parts[i]
		p.b.r.ReleasePages(r.s.metas[p.first:p.end])
	}
	r.out.finish()
	return nil
}

func (r *histogramReader) addFromBlock(x *selected, p *windowPart, meta int) error {
	m := &r.s.metas[meta]
	if r.openRollup(x, p, meta) {
		found, err := r.startOf(meta)
		if err != nil {
			return err
		}
		if !found.varies {
			return r.addRollup(p, m, found.first)
		}
	}

	data, err := r.s.block(p.b).Chunk(m)
	if err != nil {
		return err
	}
	return r.addChunk(p, data)
}

// startOf returns the start timestamps of a chunk in a block, if they are requested.
func (r *histogramReader) startOf(meta int) (chunkStart, error) {
	if r.windows.Starts == model.NoStarts {
		return chunkStart{}, nil
	}
	if r.search.done {
		return r.search.found[meta], nil
	}

	r.search.begin(r.s, &r.windows)
	var newest newestStart
	for _, src := range r.sources {
		if b := r.parts[src.part].b; b != nil {
			r.search.add(b, src.meta)
		} else if src.tail != nil {
			// Without a start timestamp, the sample may be a stale marker.
			newest = newestStart{t: src.maxT, start: src.tail.last.st, known: src.tail.last.st != 0}
		}
	}

	_, err := r.search.run(newest)
	return r.search.found[meta], err
}

// addRollup adds the rollup in r.chunk, whose samples all have one start timestamp.
func (r *histogramReader) addRollup(p *windowPart, m *block.ChunkMeta, start int64) error {
	h := &r.chunk
	for start != 0 && len(h.ST) < len(h.T) {
		h.ST = append(h.ST, start)
	}

	r.dst.RolledUp += int64(m.Count)
	return r.out.addChunk(h, r.counts, p.minT, p.maxT)
}

// openRollup opens the rollup of a chunk in r.chunk, if there is one that gives exact results.
func (r *histogramReader) openRollup(x *selected, p *windowPart, meta int) bool {
	m, file := &r.s.metas[meta], p.b.rollups.Load()
	from, to := r.out.windows.Span()
	whole := p.minT <= max(from, m.MinT) && min(to, m.MaxT) <= p.maxT // as far as the windows reach
	if file == nil || !whole || !r.out.acceptsRollup(m.MinT, m.MaxT, file.Grid) {
		return false
	}
	err := r.rollups.seek(r.s.ctx, file, p, meta-p.first)
	if errors.Is(err, errNoSegment) || err == nil && len(r.rollups.encoded) == 0 {
		return false
	}
	if err == nil {
		r.counts, err = openHistogramRollup(&r.s.dec, r.rollups.encoded, m, &r.chunk, r.counts)
	}
	if err != nil {
		r.rollups.part = nil
		x.sel.q.blocks.discardRollups(r.s.ctx, p.b, file, err)
	}
	return err == nil
}

func (r *histogramReader) addChunk(p *windowPart, data []byte) error {
	columnar, err := r.s.dec.OpenHistograms(data, &r.chunk)
	if err != nil {
		return err
	}
	if columnar {
		return r.out.addChunk(&r.chunk, nil, p.minT, p.maxT)
	}
	if err := r.plain.decode(&r.s.dec, data); err != nil {
		return err
	}
	return r.addPlain(p)
}

// addPlain adds the visible blobs in r.plain. Converting them to columns first is faster than
// comparing each histogram with the previous one.
func (r *histogramReader) addPlain(p *windowPart) error {
	c := &r.plain
	from, _ := slices.BinarySearch(c.t, p.minT)
	for to, end := from+countUpTo(c.t[from:], p.maxT), 0; from < to; from = end {
		r.buf, end = c.encodeHistograms(&r.enc, r.buf[:0], from, to, chunk.Fastest)
		columnar, err := r.s.dec.OpenHistograms(r.buf, &r.chunk)
		if columnar {
			err = r.out.addChunk(&r.chunk, nil, p.minT, p.maxT)
		}
		for i := from; i < end && !columnar && err == nil; i++ {
			err = r.out.addBlob(c.at(i))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
