package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/prefetch"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// flusher writes a frozen head to blocks. The caller must hold blockSet.maintain.
type flusher struct {
	opts   *Options
	head   *head
	blocks *blockSet
	writer *blockWriter
	dec    chunk.Decoder
}

// Busy reports whether a flush would have to wait, for example for another flush or an installation.
// A compaction makes the shard busy only while it commits.
func (s *Shard) Busy() bool { return len(s.blocks.maintain) > 0 }

// Await returns when the shard is not Busy.
func (s *Shard) Await(ctx context.Context) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	s.blocks.maintain.give()
	return nil
}

// Flush writes the head's samples into hot blocks. The manifest records them, and the log index
// that they reach. Flush returns this index: log entries up to it are no longer needed.
//
// ctx is for the wait until other changes of the shard's blocks are done. What has begun goes on to
// its end. After ErrNoSpace, the samples are still in the head. Any other failure is final: the shard
// must be reopened.
func (s *Shard) Flush(ctx context.Context) (uint64, error) {
	if err := s.blocks.lock(ctx); err != nil {
		return 0, err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return 0, s.blocks.failed
	}
	c := s.head.freeze()
	return c.applied, s.flusher.persistLocked(context.WithoutCancel(ctx), c, Mark{Applied: c.applied, Term: 1})
}

// Mark is the place in the log that a flush reaches, and what Raft knows there.
type Mark struct {
	Applied, Term      uint64
	Configuration      []byte // encoded by its owner; nil on a single node
	ConfigurationIndex uint64
	Terms              []TermStart // that began up to Applied
}

// Freeze closes the generation of the head that is active at the last applied entry.
// It only takes the head's lock. Persist or Unfreeze must follow before the next.
func (s *Shard) Freeze() *FrozenHead { return s.head.freeze() }

// Unfreeze puts back what Freeze took.
func (s *Shard) Unfreeze(c *FrozenHead) { s.head.unfreeze(c) }

// ErrSuperseded: the shard was installed anew between Freeze and Persist.
var ErrSuperseded = errors.New("the shard's state was replaced after the head was frozen")

// Persist writes a frozen generation into hot blocks and records them in the manifest together with
// m. The index of m is that of Freeze, or one behind it that changed nothing.
//
// Failures are those of Flush; ErrNoSpace includes Unfreeze. The end of ctx is none: it counts only while the cut waits
// for other changes of the shard's blocks. Then the cut is still to be persisted, or put back.
func (s *Shard) Persist(ctx context.Context, c *FrozenHead, m Mark) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return s.blocks.failed
	}
	return s.flusher.persistLocked(context.WithoutCancel(ctx), c, m)
}

func (fl *flusher) persistLocked(ctx context.Context, c *FrozenHead, m Mark) error {
	if !fl.head.current(c) {
		return ErrSuperseded
	}
	if len(c.series) == 0 && m.Applied == fl.blocks.manifest.Applied && bytes.Equal(m.Configuration, fl.blocks.manifest.Configuration) {
		return nil
	}
	err := CheckSpace(fl.opts.FS, fl.opts.Dir, c.flushBytes()+fl.opts.Headroom)
	if err == nil {
		err = fl.opts.runJob(ctx, budget.JobFlush, func(ctx context.Context) error { return fl.flushCut(ctx, c, m) })
	}
	if errors.Is(err, ErrNoSpace) {
		fl.head.unfreeze(c)
		return fmt.Errorf("shard %d: flush failed: %w", fl.opts.ID, err)
	}
	if err != nil {
		fl.blocks.failed = fmt.Errorf("shard %d: flush failed: %w", fl.opts.ID, err)
		return fl.blocks.failed
	}
	return nil
}

func (fl *flusher) flushCut(ctx context.Context, c *FrozenHead, m Mark) error {
	c.sortByKey()
	fl.opts.fail("flush-start")
	tablePath := path.Join(fl.opts.Dir, fl.blocks.tableName(m.Applied))
	added, err := fl.writeFrozen(ctx, c)
	next := *fl.blocks.manifest
	if err == nil && c.table != nil {
		next.Table, err = writeTable(fl.opts.FS, fl.opts.Dir, path.Base(tablePath), &table{c.keys, c.table}, fl.blocks.manifest.Table)
	}
	if err == nil { // the estimate may have been too low
		err = CheckSpace(fl.opts.FS, fl.opts.Dir, fl.opts.Headroom)
	}
	if err != nil {
		return fl.blocks.abandon(err, added, tablePath, tablePath+tmpSuffix)
	}
	fl.opts.fail("flush-before-manifest")
	c.record(&next, &m)
	err = fl.blocks.commit(&next, added, nil, func() { fl.head.thawLocked(c) })
	fl.opts.fail("flush-after-manifest")
	return err
}

// frozenSource walks a cut. Series of one key (a number dropped and given anew)
// follow each other and are read together.
type frozenSource struct {
	series []frozenSeries
	of     *FrozenHead
	key    []byte
	gone   deletes // of all series
	at, to int
	dec    chunk.Decoder
}

func (f *frozenSource) next() ([]byte, uint32, bool) {
	f.at = f.to
	if f.at >= len(f.series) {
		return nil, 0, false
	}
	if f.at%fetchedAhead == 0 {
		f.fetch(f.series[f.at:min(f.at+fetchedAhead, len(f.series))])
	}
	f.key = f.of.keys.Append(f.key[:0], f.series[f.at].key)
	for f.to = f.at + 1; f.to < len(f.series) && f.series[f.to].rank == 0 && f.of.keys.Equal(f.series[f.to].key, f.key); f.to++ {
	}
	return f.key, f.series[f.to-1].no, true
}

// fetchedAhead is how many series fetch is given.
const fetchedAhead = 32

// fetch brings series into the processor's cache. In the order of keys they lie all over the memory, and
// a short loop waits for many of them at once.
func (f *frozenSource) fetch(some []frozenSeries) {
	for _, x := range some {
		f.of.keys.Prefetch(x.key)
		prefetch.Value(x.generation)
	}
	for _, x := range some {
		x.prefetch()
	}
}

func (f *frozenSource) read(m *merger, ex []blob) ([]blob, error) {
	gone := f.gone.of(f.key)
	for _, x := range f.series[f.at:f.to] {
		if err := x.read(&f.dec, m); err != nil {
			return ex, err
		}
		had := len(ex)
		if x.more != nil {
			ex = append(ex, x.more.exemplars...)
		}
		ex = gone.filter(x.to, m, f.of.retention.narrow(f.of.keeps, f.key, x.minT).filter(x.to, m, ex, had), had)
	}
	return ex, nil
}

// writeFrozen writes the cut's series into one block for each time window that they touch. Samples
// out of order may touch many windows, which are written some at a time. What came before a
// deduplication or a seal and what came after it go into blocks of their own. After an error, it returns
// the blocks that it has written, for blockSet.abandon.
func (fl *flusher) writeFrozen(ctx context.Context, c *FrozenHead) ([]BlockRef, error) {
	if err := budget.Of(ctx).Reserve(c.memoryBytes()); err != nil {
		return nil, err
	}
	ends := c.boundaries(fl.blocks.manifest.Applied)
	parts := make([][]frozenSeries, len(ends)+1)
	if len(ends) == 0 {
		parts[0] = c.series
	} else {
		for _, f := range c.series {
			k, _ := slices.BinarySearch(ends, f.to)
			parts[k] = append(parts[k], f)
		}
	}
	from := fl.blocks.manifest.Applied + 1
	var out []BlockRef
	for k, part := range parts {
		if len(part) == 0 {
			continue
		}
		to := c.applied
		if k < len(ends) {
			to = ends[k]
		}
		gone := c.deletes.upTo(to) // a deduplication comes before those behind it
		refs, err := fl.writeFrozenPart(ctx, &frozenSource{series: part, of: c, gone: gone},
			blockPlan{tier: Hot, window: fl.opts.HotWindow, cut: c.cut, from: min(from, to), to: to, deletedBy: gone.last(), fromHead: true}, out)
		out = append(out, refs...)
		if err != nil {
			return out, err
		}
		from = to + 1
	}
	return out, nil
}

// boundaries returns the sorted log indexes above flushed that no block may cross.
func (c *FrozenHead) boundaries(flushed uint64) (ends []uint64) {
	for _, d := range c.dedups {
		ends = append(ends, d.Index)
	}
	for _, s := range c.seals {
		ends = append(ends, s.Index)
	}
	slices.Sort(ends)
	return slices.DeleteFunc(ends, func(index uint64) bool { return index <= flushed })
}

func (fl *flusher) writeFrozenPart(ctx context.Context, src *frozenSource, plan blockPlan, before []BlockRef) ([]BlockRef, error) {
	touched := map[int64]bool{}
	for _, f := range src.series {
		if err := fl.touch(touched, &f.store); err != nil {
			return nil, err
		}
	}
	cold := plan
	cold.tier, cold.window = Cold, fl.opts.ColdWindow
	out, err := fl.writeWindows(ctx, src, cold, fl.coarser(touched, before))
	if err != nil {
		return out, err
	}
	hot, err := fl.writeWindows(ctx, src, plan, touched)
	return append(out, hot...), err
}

// writeWindows writes blocks for the windows that begin at starts, some at a time.
func (fl *flusher) writeWindows(ctx context.Context, src *frozenSource, plan blockPlan, starts map[int64]bool) (out []BlockRef, err error) {
	for group := range slices.Chunk(slices.Sorted(maps.Keys(starts)), fl.opts.FlushFiles) {
		plan.starts = group
		src.at, src.to = 0, 0
		refs, _, err := fl.writer.writeBlocks(ctx, src, plan)
		if err != nil {
			return out, err
		}
		out = append(out, refs...)
	}
	return out, nil
}

// touch marks the windows in which a store has samples. A span of in-order samples
// inside one window, the usual case, is not decoded.
func (fl *flusher) touch(windows map[int64]bool, st *store) error {
	if first, last := fl.opts.windowOf(st.minT, fl.opts.HotWindow); st.maxT <= last {
		windows[first] = true
		return nil
	}
	var m merger
	if err := st.read(&fl.dec, &m); err != nil {
		return err
	}
	for _, t := range m.cols.T {
		windows[fl.opts.windowStart(t, fl.opts.HotWindow)] = true
	}
	for _, b := range m.hist {
		windows[fl.opts.windowStart(b.t, fl.opts.HotWindow)] = true
	}
	for _, iv := range m.intervals {
		windows[fl.opts.windowStart(iv.T[0], fl.opts.HotWindow)] = true
	}
	if st.more != nil {
		for _, b := range st.more.exemplars {
			windows[fl.opts.windowStart(b.t, fl.opts.HotWindow)] = true
		}
	}
	return nil
}

// manyWindows is how many hot blocks a flush may write: a backfill of a year is as many.
const manyWindows = 400

// coarser takes some hot windows from those that a flush is to write, and returns the cold ones to
// write instead. Samples that are spread over a century, as no clock stamps them, would otherwise
// be a file a day.
//
// Only a cold window that holds no hot or warm block will do, since compactions take what is above
// a block for newer than it. before are blocks of the same flush.
func (fl *flusher) coarser(hot map[int64]bool, before []BlockRef) (cold map[int64]bool) {
	cold = map[int64]bool{}
	if len(hot) <= manyWindows {
		return cold
	}
	taken := map[int64]bool{}
	for _, b := range slices.Concat(fl.blocks.manifest.Blocks, before) {
		if b.Tier < Cold {
			taken[fl.opts.windowStart(b.MinT, fl.opts.ColdWindow)] = true
		}
	}
	for h := range hot {
		if c := fl.opts.windowStart(h, fl.opts.ColdWindow); !taken[c] {
			cold[c] = true
			delete(hot, h)
		}
	}
	return cold
}
