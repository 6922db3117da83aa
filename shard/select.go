package shard

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// querier is the read path. It creates selections over the head and the live blocks, and is safe
// for concurrent use.
type querier struct {
	opts   *Options
	head   *head
	blocks *blockSet
	// readers is not part of Selection, because a sync.Pool keeps the enclosing struct alive for several
	// garbage collections.
	readers     readerPool
	batches     seriesPools
	deleteCache atomic.Pointer[deleteCache]
	headNames   headNamesCache

	usageBytes   tierSummaries[int64]    // see Shard.Usage
	storedValues tierSummaries[[]string] // see Shard.StoredValues
}

// selected is one series of a selection: where its samples lie, oldest in the log
// first. It implements model.Series.
type selected struct {
	key      string                        // empty if the series has a packed key
	unpacked atomic.Pointer[byte]          // the start of that key, once it has been requested
	labels   atomic.Pointer[labels.Labels] // once they have been requested
	planner  *planner                      // nil if no block of the selection is tiered
	blocks   []blockPart
	heads    []headPart
	sel      *Selection
	group    *pairGroup // set if gatherDeduped must read it; see groupPairs

	hash uint64 // model.Fingerprint of the key

	// These are set for a series that was copied from the head.
	packed  serieskeys.Ref // in sel.packed
	keySize uint32

	wanted      bool // it matches, and has something in the selection's range
	downsampled bool // a block has downsampled data in the range
	unaffected  bool // it is known that no delete or retention rule applies to its parts
}

type blockPart struct {
	b    *liveBlock
	list block.ChunkList
	ord  uint32
}

// Selection is a shard's answer to a Select; it pins the blocks it reads from. It is made in
// two steps, of which the first, that fixes what it shows, is quick.
type Selection struct {
	Series         []model.Series // in no order, until Sort
	hash           uint64         // see HashKeys
	minT, maxT     int64          // already clipped to the retention cut
	dedups         []Dedup        // that may touch the range; nil: none
	keeps          keeps
	deletes        deletes    // that touch it
	retention      *Retention // nil if no rule touches the range; see keepsOf
	lo, hi         int64      // what is looked at: the range, or the whole buckets round it
	matchers       []*labels.Matcher
	sender         []*labels.Matcher // that only say which senders' series are wanted
	applied        uint64            // the last entry that it shows
	partition      *Partition
	q              *querier
	v              *view
	most           int  // series; 0: no limit
	samples        bool // they are wanted, too
	renumbered     bool // two series of the head may have one key
	snapshot       *headSnapshot
	found          found
	searched       bool                          // the blocks are
	pieces         []found                       // see Divide
	taken          []*selected                   // of the head
	err            error                         // of taking it
	omitted        *model.Omissions              // what is left out of series; nil: nothing may be
	omittedIndexes *model.Omissions              // and of indexes
	requests       *block.Requests               // to the object store; nil if the range has no tiered block
	deleteCache    *deleteCache                  // nil if the deletes must be matched one by one
	deleted        map[*liveBlock]*deletedSeries // see keepDeleted
	memory         budget.Meter
	implicitRead   *budget.Read      // see chargeTo; may be nil
	pieceBytes     int64             // the part of memory that is for the latest piece
	snapshotLimit  *SnapshotLimit    // may be nil
	packed         serieskeys.Packed // the keys of the head's series
	repeated       bool              // see model.SelectRequest.Repeated
	batches        seriesBatches     // to be recycled
	limited        bool              // see model.SelectRequest.Limited
	onlyExemplars  bool              // sources in which a series has no exemplars are skipped
	writtenAfter   uint64            // if not 0, blocks that have no later log entry are skipped
}

// Close unpins the blocks and releases the selection's memory.
func (s *Selection) Close() error {
	s.memory.ReleaseTo(0)
	s.recycle()
	s.implicitRead.Close()
	s.EndSnapshot()
	if s.requests != nil {
		s.requests.Close()
	}
	return s.v.release()
}

// Held is a shard that shows what it did when it was held: what comes meanwhile waits for Fix.
type Held struct{ q *querier }

// Hold holds the shard until Fix, which is to be called soon, and once.
func (s *Shard) Hold() Held { return s.querier.hold() }

// hold blocks changes to the head and to the view until release is called.
func (q *querier) hold() Held {
	q.head.mu.RLock()
	return Held{q}
}

func (h Held) release() { h.q.head.mu.RUnlock() }

// Fix fixes what selections show, all of one instant, and lets go of the shard: that takes no
// longer for many series than for few. Each is to be filled before its series are there, soon,
// and closed.
func (h Held) Fix(reqs []*model.SelectRequest) []*Selection { return h.fix(reqs, true) }

// FixUnlessEmpty is like Fix, but returns nil if a brief check shows that all selections would be empty. Most shards
// have no series for a selective request, and creating their selections would take longer than the check.
func (h Held) FixUnlessEmpty(reqs []*model.SelectRequest) []*Selection {
	if slices.ContainsFunc(reqs, h.mayMatch) {
		return h.Fix(reqs)
	}
	h.release()
	return nil
}

// mayMatch reports false only if the shard has no series for a request. It does no I/O.
func (h Held) mayMatch(req *model.SelectRequest) bool {
	head := h.q.head
	if len(head.mu.dedups) > 0 { // they change the range and the matchers
		return true
	}
	for _, b := range h.q.blocks.live.current().blocks {
		if b.ref.MaxT >= req.MinT && b.ref.MinT <= req.MaxT {
			return true
		}
	}
	return !head.mu.keys.Excludes(req.Matchers)
}

func (h Held) fix(reqs []*model.SelectRequest, samples bool) []*Selection {
	defer h.release()
	out := make([]*Selection, len(reqs))
	for i, req := range reqs {
		out[i] = h.q.fixLocked(req, samples)
	}
	return out
}

// Select returns the series that match req and may have samples in its range. The
// caller closes the selection.
func (s *Shard) Select(ctx context.Context, req *model.SelectRequest) (*Selection, error) {
	sel := s.Hold().Fix([]*model.SelectRequest{req})[0]
	if err := sel.Fill(ctx); err != nil {
		_ = sel.Close() // the first error is the one that tells
		return nil, err
	}
	sel.Sort()
	return sel, nil
}

// Sort puts the series in order of their labels.
func (sel *Selection) Sort() { model.SortSeries(sel.Series) }

// HashKeys continues a hash with the keys of Series, in their order before Sort. The hash is keyed with a
// secret of this process, so equal hashes imply equal keys.
func (sel *Selection) HashKeys(hash uint64) uint64 { return combineHashes(hash, sel.hash) }

func combineHashes(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a^b, 0x9e3779b97f4a7c15) // 2^64 divided by the golden ratio
	return hi ^ lo
}

// MayHave returns false if no series has the label. It is accurate only before Find and Take.
func (sel *Selection) MayHave(name string) bool {
	sel.q.head.mu.RLock()
	defer sel.q.head.mu.RUnlock()
	return sel.snapshot == nil || sel.snapshot.postings == nil || sel.snapshot.postings.HasName(name) ||
		slices.ContainsFunc(sel.v.blocks, func(b *liveBlock) bool {
			return sel.overlapsBlock(b) && b.mayHaveLabel(name)
		})
}

// Applied returns the last log entry that the selection shows.
func (sel *Selection) Applied() uint64 { return sel.applied }

// Fill finds the series: they are there then. It is to be called once.
func (sel *Selection) Fill(ctx context.Context) (err error) {
	if err := sel.Take(ctx); err != nil {
		return err
	}
	if _, err = sel.Find(ctx); err == nil {
		sel.Series, err = sel.fill(ctx, sel.taken, sel.found.blocks)
	}
	sel.taken, sel.found = nil, found{}
	return err
}

// found is what matches in the indexes: numbers in the head, and ordinals in blocks.
type found struct {
	head   []uint32
	blocks []foundIn // oldest in the log first
}

type foundIn struct {
	b    *liveBlock
	ords []uint32
}

// Matches says how often a selection's matchers match. A series may lie in several places, the head and
// blocks, so there are as many series as in one of them at least, and as in all at most.
type Matches struct{ MostInOne, All int }

// Find searches the indexes, which takes four bytes for each match. Fill does it if nobody has.
func (sel *Selection) Find(ctx context.Context) (Matches, error) {
	if sel.findInHead(ctx); sel.err == nil && !sel.searched {
		sel.searched, sel.err = true, sel.findInBlocks(ctx)
	}
	m := Matches{len(sel.found.head), len(sel.found.head)}
	for _, in := range sel.found.blocks {
		m = Matches{max(m.MostInOne, len(in.ords)), m.All + len(in.ords)}
	}
	return m, sel.err
}

func (sel *Selection) findInBlocks(ctx context.Context) error {
	return sel.searchBlocks(ctx, func(b *liveBlock, ords []uint32) error {
		sel.found.blocks = append(sel.found.blocks, foundIn{b, ords})
		return sel.memory.Add(matchBytes * cap(ords))
	})
}

// searchBlocks calls fn with the matching ordinals of each block that has any.
func (sel *Selection) searchBlocks(ctx context.Context, fn func(b *liveBlock, ords []uint32) error) error {
	return sel.eachBlock(ctx, func(b *liveBlock) error {
		return sel.readIndex(ctx, b, func() error {
			ords, err := sel.matchBlock(ctx, b)
			if err != nil || len(ords) == 0 {
				return err
			}
			if b.r.Tiered() && sel.requests == nil {
				sel.requests = &block.Requests{}
			}
			if err := sel.keepDeleted(ctx, b, len(ords)); err != nil {
				return err
			}
			return fn(b, ords)
		})
	})
}

func (sel *Selection) overlapsBlock(b *liveBlock) bool {
	return b.ref.MaxT >= sel.lo && b.ref.MinT <= sel.hi
}

// matchBlock returns the ordinals of the matching series of a block.
func (sel *Selection) matchBlock(ctx context.Context, b *liveBlock) ([]uint32, error) {
	if sel.onlyExemplars {
		return b.r.WithContext(ctx).SelectWithExemplars(sel.matchers)
	}
	return b.r.WithContext(ctx).Select(sel.matchers)
}

// eachBlock prepares the selection for readIndex, and calls fn with each block that overlaps its range.
func (sel *Selection) eachBlock(ctx context.Context, fn func(*liveBlock) error) error {
	sel.omitted, sel.omittedIndexes = model.OmissionsOf(ctx)
	sel.chargeTo(ctx)
	for _, b := range sel.v.blocks {
		if !sel.overlapsBlock(b) || sel.writtenAfter > 0 && b.ref.ToIndex <= sel.writtenAfter {
			continue
		}
		if err := fn(b); err != nil {
			return err
		}
	}
	return nil
}

// readIndex calls read, which reads a block's index, and sees to damage.
func (sel *Selection) readIndex(ctx context.Context, b *liveBlock, read func() error) (err error) {
	if ctx.Err() != nil { // perhaps since another shard has found a block of its own damaged
		return context.Cause(ctx)
	}
	if b.r == nil {
		err = sel.q.blocks.inQuarantine(b, *b.bad.Load())
	} else if err = read(); err != nil {
		// These errors do not concern this block. The cause may be the corruption of a different one.
		if errors.Is(err, context.Cause(ctx)) || errors.Is(err, model.ErrLimit) || errors.Is(err, model.ErrOverloaded) {
			return err
		}
		err = sel.q.blocks.suspect(b, err)
	}
	if err != nil && !sel.q.blocks.omit(sel.omittedIndexes, b, err) {
		return fmt.Errorf("shard %d: %w", sel.q.opts.ID, err)
	}
	return nil
}

// fill makes series of what was taken of the head and found in blocks.
func (sel *Selection) fill(ctx context.Context, taken []*selected, blocks []foundIn) ([]model.Series, error) {
	if len(taken)+len(blocks) == 0 {
		return nil, nil
	}
	f := filling{sel: sel, all: taken[:0]}
	if len(blocks)+min(len(taken), 1) > 1 || sel.renumbered {
		f.slots = make([]int32, 8)
	}
	if len(taken) > 0 {
		f.addHead(taken)
	}
	for _, in := range blocks {
		if err := sel.readIndex(ctx, in.b, func() error { return f.addBlock(ctx, in.b, in.ords) }); err != nil {
			return nil, err
		}
		if err := sel.tooMany(f.wanted); err != nil {
			return nil, err
		}
	}
	sel.groupPairs(f.all)
	series := make([]model.Series, 0, len(f.all))
	for i, x := range f.all {
		const ahead = 16
		prefetch.Value(&f.all[min(i+ahead, len(f.all)-1)].hash)
		if x.wanted && (len(sel.sender) == 0 || matchAll(x.Labels(), sel.sender)) {
			series, sel.hash = append(series, x), combineHashes(sel.hash, x.hash)
		}
	}
	if sel.most > 0 && len(series) > sel.most {
		return nil, model.TooManySeries(sel.most)
	}
	sel.planReads(series, blocks)
	return series, sel.memory.Flush()
}

// tooMany is the error of more series than were asked for, as soon as that is sure.
func (sel *Selection) tooMany(series int) error {
	if sel.most > 0 && sel.sender == nil && series > sel.most {
		return model.TooManySeries(sel.most)
	}
	return nil
}

// fixLocked takes a snapshot of the head and, atomically with it, the view of the blocks.
func (q *querier) fixLocked(req *model.SelectRequest, samples bool) *Selection {
	h := q.head
	sel := &Selection{q: q, minT: max(req.MinT, h.mu.cut), maxT: req.MaxT, matchers: req.Matchers, most: req.MaxSeries, limited: req.Limited(),
		samples: samples, applied: h.mu.applied, partition: h.partition.Load(), keeps: h.mu.keeps, v: q.blocks.live.acquire(),
		renumbered: h.mu.byNo.held > h.mu.byNo.live, snapshot: h.snapshotLocked()}
	sel.packed = sel.snapshot.keys
	sel.repeated = req.Repeated

	sel.lo, sel.hi = sel.minT, sel.maxT
	if samples {
		sel.widenForDedup(h.mu.dedups, h.mu.cut)
	}
	sel.deletes, sel.retention = h.mu.deletes.within(sel.lo, sel.hi), h.mu.retention.from(sel.lo)
	if sel.deletes != nil || len(h.mu.deletes) == 0 {
		sel.deleteCache = q.deleteCacheLocked()
	}
	return sel
}

// filling makes the series of a selection.
type filling struct {
	sel    *Selection
	all    []*selected
	slots  []int32 // hash table of indexes in all, plus 1; nil if no series can be found twice
	room   []blockSeries
	wanted int // number of series that are wanted
}

// inlineBlockParts is the number of blocks for which a series needs no further allocation.
const inlineBlockParts = 2

// blockSeries is a series together with the memory for its first blocks.
type blockSeries struct {
	selected
	parts [inlineBlockParts]blockPart
}

// reserve makes room for n more series.
func (f *filling) reserve(n int) {
	f.all = slices.Grow(f.all, n)
	if n += len(f.all); f.slots != nil && 3*n > 2*len(f.slots) {
		f.slots = make([]int32, 2<<bits.Len(uint(n)))
		for i, x := range f.all {
			*f.slot(x.hash) = int32(i + 1)
		}
	}
}

// slot returns the slot that has a fingerprint, or the empty one in which it belongs.
func (f *filling) slot(hash uint64) *int32 {
	for i := hash; ; i++ {
		at := &f.slots[i&uint64(len(f.slots)-1)]
		if *at == 0 || f.all[*at-1].hash == hash {
			return at
		}
	}
}

// has reports whether a series with a fingerprint has been added.
func (f *filling) has(hash uint64) bool { return f.slots != nil && *f.slot(hash) != 0 }

// find returns the series with a fingerprint. If it returns nil, the caller must append that series to all.
func (f *filling) find(hash uint64) *selected {
	if f.slots == nil {
		return nil
	}
	at := f.slot(hash)
	if *at == 0 {
		*at = int32(len(f.all) + 1)
		return nil
	}
	return f.all[*at-1]
}

// want notes that a series has something in the selection's range.
func (f *filling) want(x *selected) {
	if !x.wanted {
		x.wanted = true
		f.wanted++
	}
}

// addHead adds the series that were copied from the head.
func (f *filling) addHead(taken []*selected) {
	if f.slots == nil && !f.sel.hidesSeries() { // There is nothing to merge or hide, which saves a pass over their memory.
		f.all = taken
		return
	}

	f.reserve(len(taken))
	for _, x := range taken {
		// A delete that applies to any generation is later than the oldest.
		x.unaffected = len(x.heads) == 0 || !f.sel.mayHideHeadUpTo(x.heads[0].to) || !f.sel.mayHide(x.Key())
		wanted := x.wanted && (x.unaffected || f.anyLeft(x))
		x.wanted = false
		if y := f.find(x.hash); y != nil { // it has had another number
			y.heads = append(y.heads, x.heads...)
			y.unaffected = y.unaffected && x.unaffected
			x = y
		} else {
			f.all = append(f.all, x)
		}
		if wanted {
			f.want(x)
		}
	}
}

// add adds the current series of a scan. At most left more series follow in the same block.
func (f *filling) add(scan *block.Scan, left int) *selected {
	if len(f.room) == 0 {
		f.room = f.sel.newBlockSeries(min(left+1, len(f.all)+4, pooledBatch))
	}
	x := &f.room[0]
	f.room = f.room[1:]

	x.key = scan.KeepKey()
	x.hash = scan.Hash
	x.sel = f.sel
	x.blocks = x.parts[:0]
	x.unaffected = true
	f.all = append(f.all, &x.selected)
	return &x.selected
}

func (f *filling) addBlock(ctx context.Context, b *liveBlock, ords []uint32) error {
	sel := f.sel
	lo, hi := sel.keeps.span(b.ref.ToIndex, sel.lo, sel.hi)
	minT, maxT := sel.keeps.span(b.ref.ToIndex, sel.minT, sel.maxT)
	scan, shared := b.r.WithContext(ctx).CachedScan(), sel.deletes.bySplit()
	deleted := sel.deletedIn(b, sel.deleted[b])
	f.reserve(len(ords))
	for i, ord := range ords {
		state := deleted.visibilityOf(ord)
		if state == hidden && sel.dedups == nil { // A deduplication may have seen the samples before the delete.
			continue
		}
		mayHide := state != visible || sel.retention != nil

		if err := scan.Peek(ord); err != nil {
			return err
		}
		if !scan.Overlaps(lo, hi) {
			continue
		}
		if shared || mayHide || !f.has(scan.Hash) {
			if err := scan.LoadKey(); err != nil {
				return err
			}
		}
		if shared && !sel.partition.has(scan.BorrowKey()) {
			continue
		}
		hides := mayHide && sel.mayHide(scan.BorrowKey())
		if scan.Downsampled || hides {
			scan.DecodeChunks()
		}
		x, size := f.find(scan.Hash), 0
		if x == nil {
			x = f.add(scan, len(ords)-i-1)
			size = int(unsafe.Sizeof(blockSeries{})) + keyBytes(x.key)
		}
		had := cap(x.blocks)
		x.blocks = append(x.blocks, blockPart{b: b, list: scan.List, ord: ord})
		if err := sel.memory.Add(size + (cap(x.blocks)-had)*blockPartBytes); err != nil {
			return err
		}
		x.unaffected = x.unaffected && !hides
		x.downsampled = x.downsampled || scan.Downsampled && hasIntervals(scan.Chunks, lo, hi)
		if scan.Overlaps(minT, maxT) && (!hides || sel.anyChunkLeft(b, scan, minT, maxT)) {
			f.want(x)
		}
	}
	scan.TrimPage()
	return nil
}

// omit tells whether the selection's series are read without what a block can't give.
func (sel *Selection) omit(b *liveBlock, err error) bool {
	return sel.q.blocks.omit(sel.omitted, b, err)
}

func anyChunk(metas []block.ChunkMeta, minT, maxT int64) bool {
	return slices.ContainsFunc(metas, func(m block.ChunkMeta) bool { return m.MaxT >= minT && m.MinT <= maxT })
}
