package shard

import (
	"errors"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
)

// A rule with a long window reads the same blocks at every evaluation, and only the start of the window moves
// within them. The index cache therefore keeps a windowSummary per series, so that the cost of an evaluation does
// not depend on the length of the window. Blocks are immutable, and deletes and retention are checked on each
// read, so a summary is never invalidated. It is replaced when the blocks change or the window moves beyond it.

const (
	// minSummaryWidth is the shortest window that gets summaries, in milliseconds. Shorter ones have few chunks.
	minSummaryWidth = int64(3 * time.Hour / time.Millisecond)
	// The start of a window can advance by edgeSamples samples or edgeWidth milliseconds within a summary.
	edgeSamples = 128
	edgeWidth   = int64(2 * time.Hour / time.Millisecond)
	// maxSummaryEntries limits the size of a summary, which grows with the number of counter resets.
	maxSummaryEntries = 256
)

// windowSummary represents all samples that a series has in blocks from minT on. It is immutable.
type windowSummary struct {
	blocks     uint64 // see blocksIdentity
	minT, edge int64  // it applies to windows whose first millisecond is in [minT, edge+1]
	usable     bool   // otherwise it only records that the series must be read without a summary

	chunk []byte         // the samples up to edge, without stale markers; may be empty
	rest  reduce.Summary // the later samples
	maxT  int64          // of all these samples, or math.MinInt64
}

func (s *windowSummary) size() int {
	return int(unsafe.Sizeof(*s)) + cap(s.chunk) + 8*(cap(s.rest.T)+cap(s.rest.V)+cap(s.rest.Starts.Each)) + 4*cap(s.rest.N)
}

// readSummarized is ReadWindows for a single long window. It returns false, and leaves dst empty, if the series
// must be read in another way. That read also reports any error.
func (x *selected) readSummarized(dst *model.Columns, w *model.Windows) bool {
	if w.Count != 1 || w.Width < minSummaryWidth || w.Need == model.NeedAll || w.Need == model.NeedLast || !reduce.Supports(w) {
		return false
	}
	if !model.AllowsCachedSamples(dst.Context) {
		return false
	}
	head := x.plainHead()
	if x.needsGather() || head == nil && len(x.heads) > 0 {
		return false
	}
	minT, maxT := max(x.sel.minT, w.First-w.Width+1), min(x.sel.maxT, w.First)
	blocks, ok := x.blocksIdentity(minT, maxT)
	if !ok {
		return false
	}
	s := x.sel.reader(dst)
	defer x.sel.release(s, dst)
	summary := x.summary(s, w, blocks, minT)
	if summary == nil || !summary.usable || head != nil && head.minT <= summary.maxT {
		return false
	}
	if err := summary.read(s, dst, w, head, minT, maxT); err != nil {
		dst.Reset()
		return false
	}
	return true
}

// blocksIdentity returns a hash that identifies the series' samples in blocks. It returns false if any of them is
// after maxT, is in the object store, or is hidden although it is not before minT.
func (x *selected) blocksIdentity(minT, maxT int64) (hash uint64, ok bool) {
	keeps, deletes := x.visibility()
	for _, p := range x.blocks {
		ref := &p.b.ref
		from := max(minT, ref.MinT)
		if ref.MaxT > maxT || p.b.r.Tiered() || keeps.touch(ref.ToIndex, from, ref.MaxT) || deletes.overlap(ref.ToIndex, from, ref.MaxT) {
			return 0, false
		}
		hash = combineHashes(hash, p.b.identity+uint64(p.ord))
	}
	return hash, true
}

// summary returns a summary for a window that starts at minT, or nil if the window has not been read before.
func (x *selected) summary(s *seriesReader, w *model.Windows, blocks uint64, minT int64) *windowSummary {
	cache := x.sel.q.opts.IndexCache
	key := combineHashes(combineHashes(x.hash, uint64(w.Width)), uint64(w.Need)<<8|uint64(w.Starts))
	cached, _ := cache.Derived(key).(*windowSummary)
	switch {
	case cached == nil:
		if !cache.Repeated(key) {
			return nil
		}
	case cached.blocks != blocks:
	case minT < cached.minT: // a query for an earlier time must not displace the summary of a rule
		return nil
	case minT <= cached.edge+1:
		return cached
	}
	summary := &windowSummary{blocks: blocks, minT: minT, edge: min(minT+edgeWidth, w.First), maxT: math.MinInt64}
	switch err := summary.fill(s, x, w); {
	case err == nil:
		summary.usable = true
	case errors.Is(err, errNoSummary), errors.Is(err, errNotFloats), errors.Is(err, errDeltas), errors.Is(err, reduce.ErrInexact):
		summary.chunk = nil
	default:
		return nil
	}
	cache.PutDerived(key, summary, summary.size())
	return summary
}

// errNoSummary means that the samples of a series cannot be condensed to a few entries.
var errNoSummary = errors.New("the series has no summary")

// fill reads the blocks of x.
func (ws *windowSummary) fill(s *seriesReader, x *selected, w *model.Windows) error {
	s.omit = nil // a summary must be complete
	r, c := &s.windowed, &s.summarized
	defer r.clear()
	senders := []*selected{{key: x.unpackedKey(), blocks: x.blocks, sel: x.sel}}
	read := func(minT, maxT int64, need model.Need) error {
		c.Reset()
		part := &model.Windows{First: maxT, Width: maxT - minT + 1, Count: 1, Need: need, Starts: w.Starts}
		if !r.start(s, c, part, senders) {
			return errNoSummary
		}
		r.plans = append(r.plans, nil)
		return r.read(part)
	}
	if err := read(ws.minT, ws.edge, model.NeedAll); err != nil {
		return err
	}
	r.reducer.RestoreStarts()
	clipColumns(c, ws.minT, ws.edge)
	if n := min(len(c.T), edgeSamples); n > 0 {
		if n < len(c.T) {
			ws.edge = c.T[n] - 1
		}
		if s.enc == nil {
			s.enc = &chunk.Encoder{}
		}
		s.data = s.enc.Floats(s.data[:0], c.T[:n], c.V[:n], c.ST[:min(n, len(c.ST))])
		ws.chunk = slices.Clone(s.data)
		ws.maxT = c.T[n-1]
	}
	if ws.edge == w.First {
		return nil
	}
	if err := read(ws.edge+1, w.First, w.Need); err != nil {
		return err
	}
	rest, ok := r.reducer.Summary()
	if !ok || len(rest.T) > maxSummaryEntries {
		return errNoSummary
	}
	ws.rest = rest
	if len(rest.T) > 0 {
		ws.maxT = rest.T[len(rest.T)-1]
	}
	return nil
}

// read reduces the summary and the head, which may be nil, from minT to maxT.
func (ws *windowSummary) read(s *seriesReader, dst *model.Columns, w *model.Windows, head *headPart, minT, maxT int64) (err error) {
	r, c := &s.windowed.reducer, &s.summarized
	r.Reset(dst, w)
	defer r.Release()
	c.Reset()
	if len(ws.chunk) > 0 {
		s.dec.Shared = nil
		if c.T, c.V, c.ST, err = s.dec.Floats(ws.chunk, c.T, c.V, c.ST); err != nil {
			return err
		}
		from, _ := slices.BinarySearch(c.T, minT)
		starts := reduce.StartsOf(c.ST[min(from, len(c.ST)):])
		if err := r.AddWithStarts(c.T[from:], c.V[from:], starts, nil); err != nil {
			return err
		}
	}
	if err := r.AddSummary(&ws.rest); err != nil {
		return err
	}
	for _, n := range ws.rest.N {
		dst.Summarized += int64(n)
	}
	if head == nil {
		return r.Finish()
	}
	c.Reset()
	omitted, err := head.readPlain(&s.dec, c, w, minT, maxT)
	if err != nil {
		return err
	}
	dst.Summarized += c.Summarized

	starts := reduce.Starts{Common: omitted}
	if len(c.ST) > 0 {
		starts = reduce.StartsOf(c.ST)
	}
	switch {
	case w.Starts != model.NoStarts && mayBeDeltas(starts):
		return errDeltas
	case len(c.N) > 0:
		err = r.AddSummary(&reduce.Summary{T: c.T, V: c.V, N: c.N, Starts: starts})
	default:
		err = r.AddWithStarts(c.T, c.V, starts, nil)
	}
	if err != nil {
		return err
	}
	return r.Finish()
}
