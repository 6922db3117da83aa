package shard

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
)

// blockWriter encodes series into new blocks for flushes and compactions. It is not safe for
// concurrent use.
type blockWriter struct {
	opts   *Options
	blocks *blockSet
	enc    chunk.Encoder
	buf    []byte

	intervalCodec rollup.Codec
}

// source yields what one series has inside a block window.
type source interface {
	// next moves to the next key, which is valid until the call after; false at the end.
	next() (key []byte, no uint32, ok bool)
	// read appends the current series' samples to m, and its exemplars to ex.
	read(m *merger, ex []blob) ([]blob, error)
}

// blockPlan says what writeBlocks makes of a source.
type blockPlan struct {
	tier      Tier
	window    time.Duration
	starts    []int64 // window starts, sorted: what lies outside them is left out
	cut       int64   // samples before it are left out
	from, to  uint64  // log indexes covered
	deduped   Dedup   // the last that is done in the blocks
	deletedBy uint64  // the last Delete that is
	verify    bool    // read the blocks back, because they replace raw samples that are about to be dropped
	fromHead  bool    // see block.WriterOptions.FromHead
	finished  bool    // see compaction.finished

	staged *pendingBlock // the name and hash of the only block, if it is that of a seal
	origin block.Origin  // likewise
}

// encoding returns the tier whose chunk length and compression the blocks have. A finished hot window is kept for days, and
// is no longer read by rules or by the default range of a dashboard, so it is encoded like a warm one.
func (p *blockPlan) encoding() Tier {
	if p.finished {
		return max(p.tier, Warm)
	}
	return p.tier
}

// inPlaceOf plans blocks for the samples of one, of the same tier and place in the log.
func (o *Options) inPlaceOf(ref *BlockRef) blockPlan {
	p := blockPlan{tier: ref.Tier, window: o.tierWindow(ref.Tier), cut: math.MinInt64, from: ref.FromIndex, to: ref.ToIndex,
		deduped: Dedup{Index: ref.DedupedBy, T: ref.DedupedTo}, deletedBy: ref.DeletedBy}
	first, last := o.windowOf(ref.MinT, p.window)
	for p.starts = append(p.starts, first); last < ref.MaxT; p.starts = append(p.starts, first) {
		first, last = o.windowOf(last+1, p.window)
	}
	return p
}

// writeBlocks writes a source into a block for each window and syncs the folder. The blocks are not
// live until a manifest names them. Of lost, Overwritten counts the values that a newer one of the
// same timestamp replaced. Unchosen counts what deduplication dropped.
func (bw *blockWriter) writeBlocks(ctx context.Context, src source, p blockPlan) (_ []BlockRef, lost Counts, failure error) {
	ws := make([]*pendingBlock, len(p.starts))
	defer func() {
		for _, w := range ws {
			if w != nil && failure != nil { // the next startup removes any file that remains
				_ = w.w.Abort()
				_ = bw.opts.removeIfThere(path.Join(bw.opts.tierDir(p.tier), w.name))
			}
		}
	}()
	var m merger
	var ex []blob
	for n := 0; ; n++ {
		key, no, ok := src.next()
		if !ok {
			break
		}
		if n%256 == 0 && ctx.Err() != nil {
			return nil, lost, context.Cause(ctx)
		}
		m.reset()
		var err error
		if ex, err = src.read(&m, ex[:0]); err != nil {
			return nil, lost, err
		}
		m.finish()
		lost.Overwritten += m.overwritten
		lost.Unchosen += m.deduped
		lost.Deleted += m.deleted
		ex = sortExemplars(ex)
		if err := bw.writeSeries(ctx, ws, key, no, &m, ex, p); err != nil {
			return nil, lost, err
		}
	}
	refs, err := bw.finishBlocks(ctx, ws, p)
	return refs, lost, err
}

type pendingBlock struct {
	w    *block.Writer
	name string
	hash *xxhash.Digest // of the series, if the plan requires verification
	file *checksummer
}

// tierCompression returns block.WriterOptions.Compression for a tier.
func tierCompression(t Tier) int { return [...]int{Hot: 0, Warm: 1, Cold: 3}[t] }

// newBlock starts a block file. siblings has the other blocks of the plan, or nil for those that are not started.
func (bw *blockWriter) newBlock(ctx context.Context, p blockPlan, siblings []*pendingBlock) (*pendingBlock, error) {
	if err := bw.opts.beforeWrite(); err != nil {
		return nil, err
	}

	var sibling *block.Writer
	if first := cmp.Or(siblings...); first != nil {
		sibling = first.w
	}
	b := p.staged
	if b == nil {
		b = &pendingBlock{name: bw.blocks.nextName(), hash: xxhash.New()}
	}
	file := summingStorage{Storage: bw.opts.storage(), name: path.Join(bw.opts.tierDir(p.tier), b.name), sum: newChecksummer()}
	w, err := block.Create(ctx, file, file.name, block.WriterOptions{
		Meta: block.Meta{
			ID: strings.TrimSuffix(b.name, path.Ext(b.name)), Shard: bw.opts.ID, Tier: uint8(p.tier), Level: int(p.tier),
			FromIndex: p.from, ToIndex: p.to, Origin: p.origin,
		},
		Compression:     tierCompression(p.encoding()),
		Symbols:         &bw.opts.Symbols.labels,
		FromHead:        p.fromHead,
		Concurrent:      len(p.starts),
		Sibling:         sibling,
		MaxSectionBytes: bw.opts.maxSectionBytes,
		ForObjectStore:  p.staged != nil,
	})
	if err != nil {
		return nil, err
	}
	return &pendingBlock{w: w, name: b.name, hash: b.hash, file: file.sum}, nil
}

func (bw *blockWriter) finishBlocks(ctx context.Context, ws []*pendingBlock, p blockPlan) ([]BlockRef, error) {
	var out []BlockRef
	for _, w := range ws {
		if w == nil {
			continue
		}
		bw.opts.fail("block-before-finish")
		meta, err := w.w.Finish()
		if err != nil {
			return nil, err
		}
		if p.verify {
			if err := bw.verifyBlock(ctx, path.Join(bw.opts.tierDir(p.tier), w.name), w.hash); err != nil {
				return nil, fmt.Errorf("failed to verify a new block; the original blocks are kept: %w", err)
			}
		}
		out = append(out, BlockRef{
			Name: w.name, Tier: p.tier, MinT: meta.MinT, MaxT: meta.MaxT, Samples: meta.Samples, Bytes: meta.Bytes,
			FromIndex: p.from, ToIndex: p.to, DedupedBy: p.deduped.Index, DedupedTo: p.deduped.T, DeletedBy: p.deletedBy,
			Checksum: w.file.sum(),
		})
	}
	if len(out) == 0 {
		return nil, nil
	}
	return out, bw.opts.storage().Sync(ctx, bw.opts.tierDir(p.tier))
}

// samplesPerChunk is how many samples a chunk holds in each tier: long chunks pack
// better, short ones are cheaper to read a little of.
var samplesPerChunk = [...]int{Hot: 240, Warm: 480, Cold: 960}

// writeSeries cuts one series at the window bounds and writes its chunks.
func (bw *blockWriter) writeSeries(ctx context.Context, ws []*pendingBlock, key []byte, no uint32, m *merger, ex []blob, p blockPlan) error {
	for i, start := range p.starts {
		lo, hi := bw.opts.windowOf(start, p.window)
		lo = max(lo, p.cut)
		part := *m
		part.clip(lo, hi)
		exPart := clipBlobs(ex, lo, hi)
		if part.empty() && len(exPart) == 0 {
			continue
		}
		w := ws[i]
		if w == nil {
			var err error
			if w, err = bw.newBlock(ctx, p, ws); err != nil {
				return err
			}
			ws[i] = w
		}
		if p.verify {
			bw.buf = hashSeries(w.hash, bw.buf, key, &part, exPart)
		}
		if err := w.w.StartSeries(key, uint64(no)); err != nil {
			return err
		}
		if err := bw.writeChunks(w.w, &part, exPart, p.encoding()); err != nil {
			return err
		}
	}
	return nil
}

func (m *merger) empty() bool { return len(m.cols.T)+len(m.hist)+len(m.intervals) == 0 }

// The steps at whose multiples a chunk can end are the grid times a power of two between these limits.
const (
	longestStepFactor   = 1 << 12
	shortestStepDivisor = 1 << 6
)

// chunkLen returns the number of samples in the next chunk, which is at most an eighth more than size. The chunk ends at a
// multiple of the longest possible step. That depends on time instead of on the start of the series, so the series of a
// target get the same timestamp columns even if they start late or have gaps. Unless samples are very frequent, the step is
// a multiple of the grid. Aligned windows then divide fewer chunks, and chunks divide no buckets of the rollup.
func chunkLen(ts []int64, size int, grid int64) int {
	longest := size + size/8
	if len(ts) <= longest {
		return len(ts)
	}
	next := ts[longest]
	if next <= -farTime || next >= farTime {
		return size
	}
	for step := grid * longestStepFactor; step >= grid/shortestStepDivisor; step /= 2 {
		if end := rollup.Line(next, step) - step; end >= ts[size/4] {
			return countUpTo(ts[:longest], end)
		}
	}
	return size
}

func (bw *blockWriter) writeChunks(w *block.Writer, m *merger, ex []blob, tier Tier) error {
	c, size := &m.cols, samplesPerChunk[tier]
	for i, j := 0, 0; i < len(c.T); i = j {
		j = i + chunkLen(c.T[i:], size, rollupGrid(tier))
		var st []int64
		if len(c.ST) > 0 {
			st = c.ST[i:j]
		}
		bw.buf = bw.enc.Floats(bw.buf[:0], c.T[i:j], c.V[i:j], st)
		stats := chunk.StatsOf(c.V[i:j])
		if err := w.AddChunk(chunk.Floats, c.T[i], c.T[j-1], j-i, &stats, bw.buf); err != nil {
			return err
		}
	}
	if err := bw.writeHistograms(w, m.hist, tier); err != nil {
		return err
	}
	if err := bw.writeBlobs(w, chunk.Exemplars, ex, size); err != nil {
		return err
	}
	return bw.writeIntervals(w, m.intervals)
}
