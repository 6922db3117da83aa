package shard

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
)

// Dedup is a log entry that deduplicates series which differ in one label only. Of the samples
// before T that entries up to Index have brought, those that package pair does not choose are gone.
// What comes later for the time before T is kept beside the others, until the next Dedup looks at
// all of it.
//
//  1. From this entry on every replica holds the same samples.
//  2. Each replica drops them from its disk when it suits it, in a compaction. Until then whoever
//     reads leaves them out.
//  3. So what came before a Dedup and what came after it must stay apart. A generation of the head
//     ends at a Dedup that touches it. Blocks are joined across one only once it is done.
//
// Downsampling has the same requirements, so it is an optional second step of a Dedup. An entry that
// only downsamples has a T of math.MinInt64, and the Label of the previous entry.
type Dedup struct {
	Index uint64 `json:"index"` // of the log entry
	T     int64  `json:"t"`     // milliseconds, a multiple of pair.Bucket
	Label string `json:"label"`

	Downsample *Downsampling `json:"downsample,omitempty"`
}

// reach returns the time before which the entry may change samples.
func (c *Dedup) reach() int64 { return max(c.T, c.rules().Latest()) }

// dedupedTo returns the time of the last entry that deduplicates, or math.MinInt64.
func dedupedTo(cs []Dedup) int64 {
	for _, c := range slices.Backward(cs) {
		if c.T > math.MinInt64 {
			return c.T
		}
	}
	return math.MinInt64
}

// latestOf returns the last entry, or the zero value.
func latestOf(cs []Dedup) Dedup {
	if len(cs) == 0 {
		return Dedup{}
	}
	return cs[len(cs)-1]
}

// AppendDedupOp appends an operation that deduplicates the series of senders, told apart by label,
// for all samples before t (milliseconds).
func AppendDedupOp(dst []byte, t int64, label string) []byte {
	dst = binary.AppendVarint(append(dst, opDedup), t)
	return append(binary.AppendUvarint(dst, uint64(len(label))), label...)
}

// dedupLocked applies a Dedup at the end of its entry: all that the entry brought comes before it.
// One that does not reach beyond the last, or goes by another label, has no effect.
func (h *head) dedupLocked(c Dedup) {
	c.T = floorTo(c.T, pair.Bucket)
	if last := latestOf(h.mu.dedups); c.Label == "" || c.T <= dedupedTo(h.mu.dedups) || last.Label != "" && c.Label != last.Label || c.Index <= last.Index {
		return
	}
	h.chooseLocked(c)
}

// chooseLocked makes a Dedup the last.
func (h *head) chooseLocked(c Dedup) {
	h.mu.dedups = append(slices.Clip(h.mu.dedups), c) // readers have the old ones
	t := c.reach()
	h.mu.changes.set(model.TimeRange{MinT: math.MinInt64, MaxT: t - 1})
	for s := range h.mu.byNo.allSeen {
		if s.lastT < t {
			s.hideLast() // the sample at lastT may be gone: a retry of it brings something
		}
		if minT, _ := s.activeRange(); s.hasActive() && minT < t {
			h.endGenerationLocked(s, c.Index)
		}
	}
	if h.anyWatchLocked() {
		h.resetWatchesLocked()
	}
}

// stage returns the place of the first Dedup that has yet to look at what came with entries up to
// to. Those up to the entry chosen are done. Without any it returns len(cs).
func stage(cs []Dedup, to, chosen uint64) int {
	i := len(cs)
	for i > 0 && cs[i-1].Index >= to && cs[i-1].Index > chosen {
		i--
	}
	return i
}

// pending reports whether a block may contain samples that a Dedup has dropped.
func (b *BlockRef) pending(cs []Dedup, ds deletes) bool {
	return b.awaitsDedup(cs, ds) || b.awaitsDownsampling(cs)
}

// awaitsDedup is pending for the deduplication step only.
func (b *BlockRef) awaitsDedup(cs []Dedup, ds deletes) bool {
	if b.DedupedBy > 0 && b.ToIndex <= b.DedupedBy && b.MaxT < b.DedupedTo &&
		!slices.ContainsFunc(ds.after(b.DedupedBy), func(d *Delete) bool { return d.reaches(b) }) {
		return false // all of it was deduplicated together, and to do so again changes nothing
	}
	return b.MinT < dedupedTo(cs[stage(cs, b.ToIndex, b.DedupedBy):])
}

// dedupsLeft returns all entries while a block is pending, and otherwise the last one of each kind.
func (m *Manifest) dedupsLeft(sources []BlockRef) []Dedup {
	n := len(m.Dedups)
	if n < 2 || slices.ContainsFunc(sources, func(b BlockRef) bool { return b.pending(m.Dedups, m.Deletes) }) {
		return m.Dedups
	}
	return slices.DeleteFunc(slices.Clone(m.Dedups), func(c Dedup) bool {
		later := m.Dedups[stage(m.Dedups, 0, c.Index):]
		return (c.T == math.MinInt64 || dedupedTo(later) > math.MinInt64) && (c.Downsample == nil || downsampledTo(later) > math.MinInt64)
	})
}

// joinDedups returns those of both, in order of their entries.
func joinDedups(a, b []Dedup) []Dedup {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y Dedup) int { return cmp.Compare(x.Index, y.Index) })
	return slices.CompactFunc(all, func(x, y Dedup) bool { return x.Index == y.Index })
}

// lastDedup returns the last Dedup that a manifest covers.
func lastDedup(m *Manifest) Dedup { return latestOf(m.Dedups) }

// touched reports whether one of cs reaches a time from minT on.
func touched(cs []Dedup, minT int64) bool {
	return slices.ContainsFunc(cs, func(c Dedup) bool { return minT < c.reach() })
}

// pairGroup is what differs in the label of the senders only.
type pairGroup struct {
	blocks  *blockSet
	members []*selected // in order of their labels
	dedups  []Dedup
	keeps   keeps
	deletes deletes
	minT    int64 // what is read, in whole buckets above the retention cut
	maxT    int64
}

// pairGroups gathers the groups of series that have more than one member.
type pairGroups struct {
	label string
	byKey map[string][]*selected
	buf   []byte
}

func (g *pairGroups) add(x *selected) {
	g.buf = model.AppendKeyWithout(g.buf[:0], x.Key(), g.label)
	g.byKey[string(g.buf)] = append(g.byKey[string(g.buf)], x)
}

// each calls fn with the members of each group, sorted as the pair's reader sorts them.
func (g *pairGroups) each(fn func(members []*selected)) {
	for _, members := range g.byKey {
		if len(members) < 2 {
			continue
		}
		slices.SortFunc(members, func(a, b *selected) int { return model.CompareKeys(a.Key(), b.Key()) })
		fn(members)
	}
}

// widenForDedup prepares a selection whose range a Dedup may touch: it then looks at the series of
// all senders, and at whole buckets.
func (sel *Selection) widenForDedup(cs []Dedup, cut int64) {
	if sel.minT < downsampledTo(cs) {
		whole := wholeIntervals(sel.lo, sel.hi)
		sel.lo, sel.hi = max(whole.MinT, cut), whole.MaxT
	} else if sel.minT >= dedupedTo(cs) {
		return
	}
	label := cs[len(cs)-1].Label
	all := make([]*labels.Matcher, 0, len(sel.matchers))
	for _, m := range sel.matchers {
		if m.Name == label && label != "" {
			sel.sender = append(sel.sender, m)
		} else {
			all = append(all, m)
		}
	}
	sel.dedups, sel.matchers = cs, all
	if sel.lo > math.MinInt64+pair.Bucket {
		sel.lo = max(floorTo(sel.lo, pair.Bucket), cut)
	}
	if sel.hi < math.MaxInt64-pair.Bucket {
		sel.hi = floorTo(sel.hi, pair.Bucket) + pair.Bucket - 1
	}
}

// groupPairs finds the series that gatherDeduped must read: HA pairs with a pending entry, and, as
// groups of one, the other series that are downsampled or about to be.
func (sel *Selection) groupPairs(all []*selected) {
	if sel.dedups == nil {
		return
	}
	group := func(members []*selected) {
		group := sel.newGroup(members)
		for _, x := range members {
			x.group = group
		}
	}
	if label := latestOf(sel.dedups).Label; label != "" {
		g := pairGroups{label: label, byKey: map[string][]*selected{}}
		for _, x := range all {
			g.add(x)
		}
		g.each(func(members []*selected) {
			if slices.ContainsFunc(members, func(x *selected) bool { return x.awaitsDownsampling(sel.dedups) }) {
				for _, x := range members { // any sender may get the samples that another has in the range
					x.wanted = true
				}
				group(members)
			} else if slices.ContainsFunc(members, func(x *selected) bool { return x.awaitsDedup(sel.dedups, sel.deletes) }) {
				group(members)
			}
		})
	}
	for _, x := range all {
		if x.group == nil && (x.downsampled || slices.ContainsFunc(x.heads, headPart.hasIntervals) || x.awaitsDownsampling(sel.dedups)) {
			group([]*selected{x})
		}
	}
}

func (sel *Selection) newGroup(members []*selected) *pairGroup {
	return &pairGroup{blocks: sel.q.blocks, members: members, dedups: sel.dedups, keeps: sel.keepsOf(members[0].Key()), deletes: sel.deletes, minT: sel.lo, maxT: sel.hi}
}

// awaitsDedup reports whether a deduplication is pending for a part of the series.
func (x *selected) awaitsDedup(cs []Dedup, ds deletes) bool {
	return slices.ContainsFunc(x.blocks, func(p blockPart) bool { return p.b.ref.awaitsDedup(cs, ds) }) ||
		slices.ContainsFunc(x.heads, func(p headPart) bool { return p.minT < dedupedTo(cs[stage(cs, p.to, 0):]) })
}

// groupScratch is the scratch of reading a group.
type groupScratch struct {
	members []*merger
	parts   []*model.Columns
	chooser pair.Chooser

	merged      merger // the samples of one interval
	spreader    rollup.Spreader
	codec       rollup.Codec
	downsampled bool // a read has replaced raw samples with intervals
}

func (g *groupScratch) reset(n int) {
	for len(g.members) < n {
		g.members, g.parts = append(g.members, &merger{}), append(g.parts, &model.Columns{})
	}
	for _, m := range g.members[:n] {
		m.reset()
	}
}

// gatherDeduped is gather for a series of a group that is not deduplicated on disk yet. It follows
// the log, one Dedup after the other, and leaves in r what the series still has.
func (x *selected) gatherDeduped(r *seriesReader) error {
	g, cs := x.group, x.group.dedups
	r.ex = r.ex[:0]
	r.group.reset(len(g.members))
	gone := make([]deletes, len(g.members))
	for i, y := range g.members {
		gone[i] = g.deletes.of(y.Key())
	}
	done := int64(math.MinInt64) // before it all is deduplicated
	for k := range cs {
		newest, came := int64(math.MinInt64), false
		for i, y := range g.members {
			m := r.group.members[i]
			cut := y.filterStage(r, m, k, gone[i], y == x)
			any, err := y.gatherStage(r, m, k, gone[i].upTo(cs[k].Index), y == x)
			if err != nil {
				return err
			}
			if came = came || any || cut; any {
				m.finish()
				m.clip(g.minT, g.maxT)
				m.again()
			}
			newest = max(newest, m.newest())
		}
		if (came || newest >= done) && len(g.members) > 1 {
			if err := r.group.choose(len(g.members), cs[k].T); err != nil {
				return err
			}
		}
		if cs[k].Downsample != nil && newest > math.MinInt64 {
			r.group.downsampleStage(g.members, &cs[k])
		}
		done = cs[k].T
	}
	at := slices.Index(g.members, x)
	m := r.group.members[at]
	x.filterStage(r, m, len(cs), gone[at], true)
	if _, err := x.gatherStage(r, m, len(cs), gone[at], true); err != nil {
		return err
	}
	m.finish()
	m.clip(g.minT, g.maxT)
	m.again() // whoever finishes it again
	*m, r.m = r.m, *m
	r.ex = sortExemplars(r.ex)
	r.ex = clipBlobs(r.ex, g.minT, g.maxT)
	return nil
}

// filterStage drops from m, which has what the Dedups before the k-th have left, what deletes between
// the last of them and the k-th removed.
func (x *selected) filterStage(r *seriesReader, m *merger, k int, gone deletes, exemplars bool) (any bool) {
	cs := x.group.dedups
	if k == 0 || len(gone) == 0 {
		return false
	}
	if gone = gone.after(cs[k-1].Index); k < len(cs) {
		gone = gone.upTo(cs[k].Index)
	}
	if exemplars {
		r.ex = gone.filter(0, m, r.ex, 0)
	} else {
		gone.filter(0, m, nil, 0)
	}
	return len(gone) > 0
}

// gatherStage appends to m what the k-th Dedup is the first to look at, without what is gone by then.
// Exemplars are not deduplicated, and so only wanted of the series that is read.
func (x *selected) gatherStage(r *seriesReader, m *merger, k int, gone deletes, exemplars bool) (any bool, err error) {
	g := x.group
	*m, r.m = r.m, *m
	had := len(r.ex)
	for _, p := range x.blocks {
		if stage(g.dedups, p.b.ref.ToIndex, p.b.ref.DedupedBy) != k {
			continue
		}
		any = true
		before := len(r.ex)
		if err = r.readBlock(p.b, p.list, g.minT, g.maxT); err != nil {
			err = g.blocks.suspect(p.b, err)
			break
		}
		r.ex = g.keeps.filter(p.b.ref.ToIndex, &r.m, r.ex, before)
		r.ex = gone.filter(p.b.ref.pendingFrom(), &r.m, r.ex, before)
	}
	for i := range x.heads {
		p := &x.heads[i]
		if err != nil || stage(g.dedups, p.to, 0) != k {
			continue
		}
		any = true
		err = r.readHead(p, g.keeps, gone, g.minT, g.maxT)
	}
	if !exemplars {
		r.ex = r.ex[:had]
	}
	*m, r.m = r.m, *m
	return any, err
}

// again makes what is finished one source, behind which others may be added.
func (m *merger) again() { m.starts = append(m.starts[:0], sourceStart{}) }

// newest returns the time of the newest sample of a finished merger.
func (m *merger) newest() int64 {
	t := int64(math.MinInt64)
	if n := len(m.cols.T); n > 0 {
		t = m.cols.T[n-1]
	}
	if n := len(m.hist); n > 0 {
		t = max(t, m.hist[n-1].t)
	}
	return t
}

// choose drops from the first n members, which are finished, what is not chosen of the
// time before t.
func (g *groupScratch) choose(n int, t int64) error {
	dropCovered(g.members[:n], t)
	for i, m := range g.members[:n] {
		p, c := g.parts[i], &m.cols
		k, _ := slices.BinarySearch(c.T, t)
		clear(p.Hist)
		p.T, p.V, p.ST, p.Hist = c.T[:k], c.V[:k], c.ST[:min(k, len(c.ST))], p.Hist[:0]
		for _, b := range m.hist {
			if b.t >= t {
				break
			}
			h, err := DecodeHistogram(b.data, b.t, b.st)
			if err != nil {
				return err
			}
			p.Hist = append(p.Hist, h)
		}
	}
	before := make([]int, n)
	for i, p := range g.parts[:n] {
		before[i] = len(p.T)
	}
	g.chooser.Keep(g.parts[:n])
	for i, m := range g.members[:n] {
		p, c, k := g.parts[i], &m.cols, before[i]
		had := len(m.hist)
		if len(c.ST) > 0 {
			c.ST = append(c.ST[:len(p.ST)], c.ST[k:]...)
		}
		c.T, c.V = append(c.T[:len(p.T)], c.T[k:]...), append(c.V[:len(p.V)], c.V[k:]...)
		kept := p.Hist
		m.hist = slices.DeleteFunc(m.hist, func(b blob) bool {
			if b.t >= t {
				return false
			}
			if len(kept) > 0 && kept[0].T == b.t {
				kept = kept[1:]
				return false
			}
			return true
		})
		m.deduped += int64(k - len(p.T) + had - len(m.hist))
	}
	return nil
}

// DueDedup returns the time before which the shard should deduplicate now: the
// last boundary of a warm block's window that is old enough to turn warm. It is due when it
// is beyond the last Dedup, and the shard has series of a pair and samples of that time.
func (s *Shard) DueDedup(now time.Time, label string) (t int64, due bool) {
	if label == "" || s.opts.HotWindow.Milliseconds()%pair.Bucket != 0 {
		return 0, false
	}
	t = floorTo(now.Add(-s.opts.WarmAfter).UnixMilli(), s.opts.WarmWindow.Milliseconds())
	wanted, due := s.querier.dueDedup(t, label)
	if !wanted || due {
		return t, due
	}
	v := s.blocks.live.acquire()
	due = slices.ContainsFunc(v.blocks, func(b *liveBlock) bool { return b.ref.MinT < t && b.hasLabel(label) })
	if err := v.release(); err != nil {
		s.opts.Logger.Error("failed to close a block", "err", err)
	}
	return t, due
}

// dueDedup reports whether a Dedup would have an effect, and whether the head has reason for it.
func (q *querier) dueDedup(t int64, label string) (wanted, due bool) {
	defer q.hold().release()
	h := q.head
	if last := latestOf(h.mu.dedups); t <= dedupedTo(h.mu.dedups) || last.Label != "" && last.Label != label {
		return false, false
	}
	if h.mu.minT >= t {
		return true, false
	}
	ids, err := h.mu.keys.Has(label)
	return true, err == nil && len(ids) > 0
}
