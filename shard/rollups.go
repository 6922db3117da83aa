package shard

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// The rollups of a block are an index in a file next to it. The file is not part of the manifest,
// backups or snapshots. It is rebuilt if it is missing or corrupt, and queries read the block meanwhile.
const (
	// rollupSuffix replaces blockSuffix. Versions without rollups remove unlisted *.tbl files.
	rollupSuffix = ".rollup.tbl"

	// A block gets rollups if it covers this much time, and if its series have this many samples on
	// average. Smaller blocks are quick to read and are soon compacted.
	minRollupSpan    = 3 * time.Hour
	minRollupSamples = 150

	// rollupBudget is the number of samples after which one call of Maintain builds no more rollups,
	// so that a backlog does not delay the compactions of other shards.
	rollupBudget = 250_000_000

	// segmentSamples is the number of kept samples after which a record starts a new segment.
	segmentSamples = 2048
)

// rollupGrid returns the grid of a tier in milliseconds. Older data is viewed at larger steps.
func rollupGrid(t Tier) int64 {
	if t == Cold {
		return time.Hour.Milliseconds()
	}
	return 30 * time.Minute.Milliseconds()
}

func rollupName(blockName string) string {
	return strings.TrimSuffix(blockName, blockSuffix) + rollupSuffix
}

// openRollups makes the block's rollup file available to queries, if it exists and is valid.
func (bs *blockSet) openRollups(b *liveBlock) error {
	if bs.opts.DisableRollups {
		return nil
	}
	file, err := b.r.OpenRollups(bs.opts.storage(), rollupName(b.path))
	switch {
	case err == nil:
		b.rollups.Store(file)
	case model.IsDamage(err) || errors.Is(err, model.ErrVersion):
		bs.logBadRollups(b, err)
	case !notExist(err):
		return err
	}
	return nil
}

// discardRollups stops using a file that cannot be read, unless the read was canceled. The next
// Maintain replaces the file.
func (bs *blockSet) discardRollups(ctx context.Context, b *liveBlock, file *block.Rollups, cause error) {
	if ctx.Err() == nil && b.rollups.CompareAndSwap(file, nil) {
		bs.logBadRollups(b, errors.Join(cause, file.Close()))
	}
}

func (bs *blockSet) logBadRollups(b *liveBlock, err error) {
	bs.opts.Logger.Warn("failed to read the rollups of a block; queries use raw samples until they are rebuilt",
		"shard", bs.opts.ID, "block", b.ref.Name, "err", err)
}

// scrubRollups verifies the checksums of a block's rollup file. It fails only if pace does.
func (bs *blockSet) scrubRollups(ctx context.Context, b *liveBlock, pace func(bytes int) error) (paceErr error) {
	file := b.rollups.Load()
	if file == nil {
		return nil
	}
	if err := file.Verify(ctx, func(n int) error { paceErr = pace(n); return paceErr }); err != nil && paceErr == nil {
		bs.discardRollups(ctx, b, file, err)
	}
	return paceErr
}

// buildRollups writes missing rollup files, for the newest blocks first.
func (c *compactor) buildRollups(ctx context.Context) (err error) {
	if c.opts.DisableRollups {
		return nil
	}
	v := c.blocks.live.acquire()
	defer func() { err = errors.Join(err, v.release()) }()
	blocks := slices.SortedFunc(slices.Values(v.blocks), func(a, b *liveBlock) int { return cmp.Compare(b.ref.MaxT, a.ref.MaxT) })
	budget := int64(rollupBudget)
	for _, b := range blocks {
		if budget <= 0 || c.awaited.Load() {
			break
		}
		if b.rollups.Load() != nil || b.bad.Load() != nil || uint64(b.ref.MaxT-b.ref.MinT) < uint64(minRollupSpan.Milliseconds()) {
			continue
		}
		err := b.r.Load()
		if err == nil && b.ref.Samples >= minRollupSamples*int64(b.r.Meta().Series) &&
			CheckSpace(c.opts.FS, c.opts.tierDir(b.ref.Tier), b.ref.Bytes/2+c.opts.Reserve) == nil {
			budget -= b.ref.Samples
			err = c.writeRollups(ctx, b)
		}
		if err = c.blocks.suspect(b, err); err != nil && !model.IsDamage(err) && !outOfSpace(err) {
			return err
		}
	}
	return nil
}

func (c *compactor) writeRollups(ctx context.Context, b *liveBlock) error {
	f, err := b.storage.Create(ctx, rollupName(b.path))
	if err != nil {
		return err
	}
	rb, r, buffered := rollupBuilder{grid: rollupGrid(b.ref.Tier)}, b.r.WithContext(ctx), bufio.NewWriterSize(f, 256<<10)
	if err = rb.write(block.NewRollupWriter(buffered, r), r); err == nil {
		err = buffered.Flush()
	}
	if err == nil {
		c.opts.fail("rollups-before-finish")
		err = f.Finish() // the name need not be durable
	}
	if err != nil {
		return errors.Join(err, f.Abort())
	}
	return c.blocks.openRollups(b)
}

// rollupBuilder encodes the records of a rollup file. Each chunk is summarized separately, so that
// a reader can choose between the rollup and the samples chunk by chunk.
type rollupBuilder struct {
	grid            int64
	s               seriesReader
	series          rollup.Series
	codec           rollup.Codec
	chunks, samples int // in series
	record, segment []byte
}

func (rb *rollupBuilder) write(w *block.RollupWriter, r *block.Reader) error {
	scan := r.Scan()
	for ord := range uint32(r.Meta().Series) {
		if err := scan.Seek(ord); err != nil {
			return err
		}
		if err := rb.encode(r, scan.Chunks); err != nil {
			return err
		}
		if err := w.Add(rb.record); err != nil {
			return err
		}
	}
	return w.Finish(rb.grid)
}

func (rb *rollupBuilder) encode(r *block.Reader, metas []block.ChunkMeta) error {
	rb.record = rb.record[:0]
	for i := 0; i < len(metas) && metas[i].Kind == chunk.Floats; i++ {
		rb.s.m.reset()
		data, err := r.Chunk(&metas[i])
		if err == nil {
			err = rb.s.decode(&metas[i], data)
		}
		if err != nil {
			return err
		}
		rb.series.Append(rb.s.m.cols.T, rb.s.m.cols.V, rollup.Options{Grid: rb.grid})
		rb.chunks, rb.samples = rb.chunks+1, rb.samples+metas[i].Count
		if len(rb.series.T) >= segmentSamples {
			rb.endSegment()
		}
	}
	if rb.chunks > 0 {
		rb.endSegment()
	}
	return nil
}

// endSegment appends a segment to the record. It is empty if a rollup would save little.
func (rb *rollupBuilder) endSegment() {
	rb.segment = rb.segment[:0]
	if kept := len(rb.series.T); kept <= rollup.MaxSamples && kept*3 <= rb.samples {
		rb.segment = rb.codec.Encode(rb.segment, &rb.series, rb.grid)
	}
	rb.record = binary.AppendUvarint(binary.AppendUvarint(rb.record, uint64(rb.chunks)), uint64(len(rb.segment)))
	rb.record = append(rb.record, rb.segment...)
	rb.series.Reset()
	rb.chunks, rb.samples = 0, 0
}

var errRollupMismatch = errors.New("a rollup does not match its chunk")

// rollupReader finds the rollups of chunks, which must be requested in order within each part. It
// keeps the last segment decoded.
type rollupReader struct {
	part    *windowPart
	buf     []byte
	rest    varint.Reader // the segments after the current one
	end     uint64        // index of the first chunk after the current segment
	segment []byte
	decoded bool
	buckets bool // series has its buckets
	series  rollup.Series
	next    int // index in series after the last chunk
	codec   rollup.Codec
}

// chunk returns the samples s.T[from:to] that were kept from a chunk. The range is empty if the chunk
// has no rollup. The size of the data that was decoded is added to bytes.
func (r *rollupReader) chunk(ctx context.Context, file *block.Rollups, p *windowPart, index int, m *block.ChunkMeta, buckets bool, bytes *int64) (s *rollup.Series, from, to int, err error) {
	if r.part != p {
		r.part, r.end, r.rest = nil, 0, varint.Reader{}
		if r.rest.B, err = file.Record(ctx, p.ord, &r.buf); err != nil {
			return nil, 0, 0, err
		}
		r.part = p
	}
	for r.end <= uint64(index) && !r.rest.Bad {
		r.end += r.rest.Uvarint()
		r.segment, r.decoded = r.rest.Bytes(), false
	}
	if r.rest.Bad {
		return nil, 0, 0, errRollupMismatch
	}
	if len(r.segment) == 0 {
		return nil, 0, 0, nil
	}
	s = &r.series
	if !r.decoded || buckets && !r.buckets {
		if _, err := r.codec.Decode(s, r.segment, buckets); err != nil {
			return nil, 0, 0, err
		}
		r.decoded, r.buckets, r.next = true, buckets, 0
		*bytes += int64(len(r.segment))
	}
	if from = r.next; from == len(s.T) || s.T[from] != m.MinT {
		from, _ = slices.BinarySearch(s.T, m.MinT)
	}
	count := 0
	for to = from; to < len(s.T) && s.T[to] <= m.MaxT; to++ {
		count += int(s.N[to])
	}
	if r.next = to; count != m.Count || s.T[from] != m.MinT || math.Float64bits(s.V[to-1]) != math.Float64bits(m.Stats.Last) {
		return nil, 0, 0, errRollupMismatch
	}
	return s, from, to, nil
}
