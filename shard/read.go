package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Labels implements model.Series.
func (x *selected) Labels() labels.Labels {
	if ls := x.labels.Load(); ls != nil {
		return *ls
	}
	ls := x.KeyCursor().Labels()
	x.labels.Store(&ls)
	return ls
}

// Key implements model.Series.
func (x *selected) Key() []byte { return model.KeyBytes(x.unpackedKey()) }

// Fingerprint implements model.Series.
func (x *selected) Fingerprint() uint64 { return x.hash }

// KeyCursor implements model.Series.
func (x *selected) KeyCursor() model.KeyCursor {
	if !x.isPacked() {
		prefetch.String(x.key) // Each label has the position of the next, so their cache misses would not overlap.
		return model.NewKeyCursor(model.KeyBytes(x.key))
	}
	return x.sel.packed.Cursor(x.packed)
}

// isPacked reports whether the series has label numbers instead of a key.
func (x *selected) isPacked() bool { return x.keySize > 0 }

// unpackedKey returns the key, and builds it on the first call if necessary. It is safe for concurrent use.
func (x *selected) unpackedKey() string {
	if !x.isPacked() {
		return x.key
	}

	start := x.unpacked.Load()
	if start == nil {
		key := x.sel.packed.Append(make([]byte, 0, x.keySize), x.packed)
		start = &key[0]
		x.unpacked.Store(start)
	}
	return unsafe.String(start, x.keySize)
}

// visibility returns the retention and the deletes that apply to the series.
func (x *selected) visibility() (keeps, deletes) {
	if x.unaffected || !x.sel.hidesSeries() {
		return x.sel.keeps, nil
	}
	return x.sel.keepsOf(x.Key()), x.sel.deletesOf(x.Key())
}

// seriesReader holds the buffers of one read.
type seriesReader struct {
	large *largeReader // nil for a small reader; see readerPool

	ctx      context.Context // of block reads; nil means that they cannot be canceled
	dec      chunk.Decoder
	m        merger
	ex       []blob
	metas    []block.ChunkMeta
	data     []byte // see chunk
	blobs    blobColumns
	group    groupScratch
	windowed windowReader
	hist     histogramReader
	omit     func(*liveBlock, error) bool // reports whether to skip unreadable data; nil means never
	plan     *block.Plan                  // for the chunks of tiered blocks; may be nil

	summarized model.Columns  // scratch of windowSummary
	enc        *chunk.Encoder // for a windowSummary; nil until one is built

	memory budget.Meter // for the decoded samples, until the read returns

	times chunk.SharedTimes // for dec

	estimates     bool // gather replaces downsampled intervals with samples
	onlyExemplars bool // floats and histograms are not decoded
	fill          model.Fill
}

// reader returns buffers for one read, which ends with release.
func (sel *Selection) reader(dst *model.Columns) *seriesReader {
	ctx := cmp.Or(dst.Context, context.Background())
	worker := budget.WorkerOf(ctx)

	r := sel.q.readers.get(sel.memory.Read, worker)
	r.ctx = ctx
	r.fill = dst.Fill
	r.memory = budget.Meter{Read: sel.memory.Read, Worker: worker}
	r.dec.Decoded = 0
	r.dec.Shared = &r.times
	if sel.omitted != nil {
		r.omit = sel.omit
	}
	return r
}

func (sel *Selection) release(r *seriesReader, dst *model.Columns) {
	dst.Bytes += r.dec.Decoded
	r.memory.ReleaseTo(0)

	r.ctx = nil
	r.omit = nil
	r.plan = nil
	r.onlyExemplars = false
	r.memory = budget.Meter{}
	sel.q.readers.put(r)
}

// block returns the reader of a block for this read.
func (r *seriesReader) block(b *liveBlock) *block.Reader {
	return b.r.WithPlan(cmp.Or(r.ctx, context.Background()), r.plan)
}

// chunk returns the bytes of a chunk, which are valid until the next call.
func (r *seriesReader) chunk(b *liveBlock, m *block.ChunkMeta) (_ []byte, err error) {
	r.data, err = r.block(b).AppendChunk(r.data[:0], m)
	return r.data, err
}

// Read implements model.Series. It decodes directly into the columns if they are empty.
func (x *selected) Read(dst *model.Columns) error {
	return x.read(dst, x.planner.plan(readKind{}))
}

func (x *selected) read(dst *model.Columns, plan *block.Plan) error {
	r := x.sel.reader(dst)
	defer x.sel.release(r, dst)
	r.plan = plan
	if len(dst.T) > 0 {
		return x.readBehind(dst, r)
	}

	own := r.m.cols
	r.m.cols = model.Columns{T: dst.T, V: dst.V, ST: dst.ST}
	err := x.gather(r)
	c := r.m.cols
	r.m.cols = own
	if err != nil {
		c.Reset()
	}

	dst.T = c.T
	dst.V = c.V
	dst.ST = c.ST
	if err != nil {
		return err
	}
	dst.AddEstimates(0, c.Estimates)
	dst.NoExemplars = len(r.ex) == 0
	return r.appendHistograms(dst)
}

// readBehind is Read for columns that hold something.
func (x *selected) readBehind(dst *model.Columns, r *seriesReader) error {
	if err := x.gather(r); err != nil {
		return err
	}
	had := len(dst.T)
	appendFloats(dst, &r.m.cols)
	dst.AddEstimates(had, r.m.cols.Estimates)
	dst.NoExemplars = len(r.ex) == 0
	return r.appendHistograms(dst)
}

func (r *seriesReader) appendHistograms(dst *model.Columns) error {
	for _, b := range r.m.hist {
		h, err := DecodeHistogram(b.data, b.t, b.st)
		if err != nil {
			return err
		}
		if err := r.memory.Add(h.Size()); err != nil {
			return err
		}
		dst.Hist = append(dst.Hist, h)
	}
	return nil
}

// gather merges all that the series' parts say in the selection's range.
func (x *selected) gather(r *seriesReader) error {
	if x.group != nil {
		if err := x.gatherDeduped(r); err != nil {
			return err
		}
		if r.estimates {
			if err := r.memory.Add(r.m.intervals.estimatedBytes()); err != nil {
				return err
			}
			x.estimate(r, x.sel.minT, x.sel.maxT)
		}
		r.m.clipInPlace(x.sel.minT, x.sel.maxT)
		r.ex = clipBlobs(r.ex, x.sel.minT, x.sel.maxT)
		return nil
	}
	r.m.reset()
	r.ex = r.ex[:0]
	ks, gone := x.visibility()
	for _, p := range x.blocks {
		had := len(r.ex)
		if err := r.readBlock(p.b, p.list, x.sel.minT, x.sel.maxT); err != nil {
			return x.sel.q.blocks.suspect(p.b, err)
		}
		r.ex = ks.filter(p.b.ref.ToIndex, &r.m, r.ex, had)
		r.ex = gone.filter(p.b.ref.ToIndex, &r.m, r.ex, had)
	}
	if err := x.gatherHead(r, ks, gone); err != nil {
		return err
	}
	r.m.finish()
	r.m.clipInPlace(x.sel.minT, x.sel.maxT)
	r.ex = sortExemplars(r.ex)
	r.ex = clipBlobs(r.ex, x.sel.minT, x.sel.maxT)
	return nil
}

// gatherHead adds the head's generations to r.m.
func (x *selected) gatherHead(r *seriesReader, ks keeps, gone deletes) error {
	r.m.inOrder = len(r.m.starts) == 0 && len(x.heads) == 1 && x.heads[0].outOfOrder == nil
	for i := range x.heads {
		if err := r.readHead(&x.heads[i], ks, gone, x.sel.minT, x.sel.maxT); err != nil {
			return err
		}
	}
	return nil
}

// readHead appends what is left of a generation of the head from minT to maxT, as one source.
func (r *seriesReader) readHead(p *headPart, ks keeps, gone deletes, minT, maxT int64) error {
	had := len(r.ex)
	if r.onlyExemplars {
		r.m.begin()
	} else if err := p.readWithin(&r.dec, &r.m, minT, maxT); err != nil {
		return err
	}
	if p.more != nil {
		r.ex = append(r.ex, p.more.exemplars...)
	}
	r.ex = gone.filter(p.to, &r.m, ks.filter(p.to, &r.m, r.ex, had), had)
	return nil
}

// readBlock adds the chunks of a series that overlap [minT, maxT] to r.m, as one source.
func (r *seriesReader) readBlock(b *liveBlock, list block.ChunkList, minT, maxT int64) (err error) {
	r.m.begin()
	if r.metas, err = r.block(b).Chunks(list, r.metas[:0], false); err != nil {
		return r.orOmit(b, err)
	}
	for i := range r.metas {
		m := &r.metas[i]
		if m.MaxT < minT || m.MinT > maxT || r.onlyExemplars && m.Kind != chunk.Exemplars {
			continue
		}
		data, err := r.chunk(b, m)
		if err != nil {
			if err := r.orOmit(b, err); err != nil {
				return err
			}
			continue
		}
		floats, hist, ex := len(r.m.cols.T), len(r.m.hist), len(r.ex)
		if err := r.decode(m, data); err != nil {
			return fmt.Errorf("block %s: %w", b.r.Meta().ID, err)
		}
		if err := r.memory.Add(floatBytes*(len(r.m.cols.T)-floats) + blobsBytes(r.m.hist[hist:]) + blobsBytes(r.ex[ex:])); err != nil {
			return err
		}
	}
	return nil
}

// orOmit returns the error unless the read goes on without what can't be read.
func (r *seriesReader) orOmit(b *liveBlock, err error) error {
	if r.omit != nil && r.omit(b, err) || r.omitObject(b, err) {
		return nil
	}
	return err
}

// decode appends what a chunk holds.
func (r *seriesReader) decode(m *block.ChunkMeta, data []byte) (err error) {
	if m.Kind == chunk.Downsampled {
		return r.readIntervals(m, data)
	}
	if m.Kind != chunk.Floats {
		return r.readBlobs(m.Kind, data)
	}
	c := &r.m.cols
	had := len(c.T)
	if c.T, c.V, c.ST, err = r.dec.Floats(data, c.T, c.V, c.ST); err != nil {
		return err
	}
	if n := len(c.T) - had; n != m.Count {
		return fmt.Errorf("chunk contains %d samples, but the index lists %d", n, m.Count)
	}
	return nil
}

func (r *seriesReader) readBlobs(kind chunk.Kind, data []byte) error {
	dst := &r.m.hist
	if kind == chunk.Exemplars {
		dst = &r.ex
	}
	// Plain blobs alias the chunk, whose buffer is reused.
	if err := r.blobs.decode(&r.dec, slices.Clone(data)); err != nil {
		return err
	}
	for i := range r.blobs.t {
		*dst = append(*dst, r.blobs.at(i))
	}
	return nil
}
