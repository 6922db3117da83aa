package shard

import (
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
)

// downsampleVersion identifies the grid and the selection of samples; see rollup.Downsample. Versions 1 and 2 are
// only read from older logs, because they permanently bias irregular series.
const (
	downsampleVersion         = 1
	downsampleVersionKeepLate = 2 // version 1 with Downsampling.KeepLate
	downsampleVersionVerified = 3 // version 2 with Downsampling.Verified
)

// Downsampling is the part of a Dedup that replaces old float samples with rollups. It applies to the
// samples written up to its log entry, after they have been deduplicated. See DOWNSAMPLING.md.
type Downsampling struct {
	// Rules select the samples. Their times are multiples of model.DownsampleInterval.
	Rules Cutoffs `json:"rules"`
	// Latest is the maximum cutoff of this and all earlier downsamplings.
	Latest int64 `json:"latest"`
	// KeepLate keeps an interval whose estimates late samples have all replaced, so that reads still
	// report them. Otherwise it is summarized again, as if the samples were retries.
	KeepLate bool `json:"keep_late,omitempty"`
	// Verified compares the estimates of each interval with its samples, and keeps these if the estimates
	// would mislead.
	Verified bool `json:"verified,omitempty"`
}

// AppendDownsampleOp appends an operation that downsamples the samples that the rules select. If label
// is not empty, it first deduplicates all series up to the latest cutoff, as AppendDedupOp does. In
// that case, the operation has no effect if a rule names the label.
func AppendDownsampleOp(dst []byte, rules Cutoffs, label string) []byte {
	dst = append(dst, opDownsample, downsampleVersionVerified)
	dst = binary.AppendUvarint(dst, uint64(len(label)))
	dst = append(dst, label...)
	return appendCutoffs(dst, rules)
}

// downsampling reads the operation that AppendDownsampleOp writes, after its letter. It does not set Latest.
func (r *reader) downsampling() (d Downsampling, label string) {
	version := r.Byte()
	if version < downsampleVersion || version > downsampleVersionVerified {
		r.Fail()
	}
	label = string(r.Bytes())
	rules := r.cutoffs()
	for i := range rules {
		if t := &rules[i].T; rollup.Downsamplable(*t) {
			*t = model.DownsampleStart(*t)
		} else {
			*t = math.MinInt64
		}
	}
	return Downsampling{Rules: rules, KeepLate: version >= downsampleVersionKeepLate, Verified: version >= downsampleVersionVerified}, label
}

// downsampleLocked applies a downsampling at the end of its entry.
func (h *head) downsampleLocked(index uint64, d Downsampling, label string) {
	cs, rules := h.mu.dedups, d.Rules
	last := latestOf(cs)
	if last.Index > index || last.Index == index && last.Downsample != nil || rules.Latest() == math.MinInt64 {
		return
	}
	d.Latest = max(rules.Latest(), downsampledTo(cs))
	c := Dedup{Index: index, T: math.MinInt64, Label: last.Label, Downsample: &d}
	if last.Index == index { // an entry has at most one Dedup
		c.T = last.T
	}
	if label != "" && (last.Label == "" || last.Label == label) {
		c.T, c.Label = max(dedupedTo(cs), rules.Latest()), label
	}
	if c.T > math.MinInt64 && rules.name(c.Label) {
		return
	}
	if last.Index == index {
		h.mu.dedups = cs[:len(cs)-1]
	}
	h.chooseLocked(c)
}

// name reports whether a rule has a matcher for the label.
func (cs Cutoffs) name(label string) bool {
	return slices.ContainsFunc(cs, func(c Cutoff) bool {
		return slices.ContainsFunc(c.Match, func(m *labels.Matcher) bool { return m.Name == label })
	})
}

// rules returns the downsampling rules of the entry, if it has any.
func (c *Dedup) rules() Cutoffs {
	if c.Downsample == nil {
		return nil
	}
	return c.Downsample.Rules
}

// lastDownsampling returns the last entry that downsamples, or the zero value.
func lastDownsampling(cs []Dedup) Dedup {
	for _, c := range slices.Backward(cs) {
		if c.Downsample != nil {
			return c
		}
	}
	return Dedup{}
}

// downsampledTo returns the time before which samples may be downsampled.
func downsampledTo(cs []Dedup) int64 {
	if c := lastDownsampling(cs); c.Downsample != nil {
		return c.Downsample.Latest
	}
	return math.MinInt64
}

// alignLocked rounds a retention cutoff up to a whole interval if it is in the downsampled time range.
// Replicas drop expired samples at different times, before or after they downsample on disk, and the
// order makes no difference only for whole intervals.
func (h *head) alignLocked(t int64) int64 {
	if t >= downsampledTo(h.mu.dedups) || !rollup.Downsamplable(t) {
		return t
	}
	return rollup.Line(t, rollup.IntervalLength)
}

// alignEndLocked is alignLocked for the last millisecond that is kept.
func (h *head) alignEndLocked(t int64) int64 {
	if t >= downsampledTo(h.mu.dedups) || !rollup.Downsamplable(t) {
		return t
	}
	return model.DownsampleStart(t+1) - 1
}

// awaitsDownsampling reports whether an entry that has not been applied to a block may downsample it.
func (b *BlockRef) awaitsDownsampling(cs []Dedup) bool {
	return slices.ContainsFunc(cs[stage(cs, b.ToIndex, b.DedupedBy):], func(c Dedup) bool { return b.MinT < c.rules().Latest() })
}

// pendingCutoff returns the time before which the given entries downsample the series with a key.
// Times up to minT are of no interest.
func pendingCutoff(cs []Dedup, key []byte, minT int64) int64 {
	for i := range cs {
		if rules := cs[i].rules(); rules.Latest() > minT {
			minT = max(minT, rules.Of(key))
		}
	}
	return minT
}

// awaitsDownsampling reports whether a pending entry may downsample a part of the series.
func (x *selected) awaitsDownsampling(cs []Dedup) bool {
	first, minT := len(cs), int64(math.MaxInt64)
	add := func(k int, t int64) {
		if touched(cs[k:], t) {
			first, minT = min(first, k), min(minT, t)
		}
	}
	for _, p := range x.blocks {
		add(stage(cs, p.b.ref.ToIndex, p.b.ref.DedupedBy), p.b.ref.MinT)
	}
	for i := range x.heads {
		add(stage(cs, x.heads[i].to, 0), x.heads[i].minT)
	}
	minT = max(minT, x.sel.lo)
	return pendingCutoff(cs[first:], x.Key(), minT) > minT
}

// hasIntervals reports whether a series has downsampled data in a time range.
func hasIntervals(chunks []block.ChunkMeta, minT, maxT int64) bool {
	first := len(chunks)
	for first > 0 && chunks[first-1].Kind == chunk.Downsampled { // the last kind
		first--
	}
	return anyChunk(chunks[first:], minT, maxT)
}

// backfillShare triggers an early downsampling: one in this many samples of a cold window must have
// been written since the last one. It limits how often an import rewrites the window.
const backfillShare = 4

// DownsamplingRules returns the rules of the last downsampling that was applied.
func (s *Shard) DownsamplingRules() Cutoffs {
	last := lastDownsampling(s.head.state().dedups)
	return last.rules()
}

// DownsampledBefore returns the time before which the shard may have downsampled data, or math.MinInt64.
func (s *Shard) DownsampledBefore() int64 { return downsampledTo(s.head.state().dedups) }

// RoundDownsampling returns the cutoffs that DueDownsampling uses for the rules. They are the starts of
// block windows, so that a block is rewritten only a few times.
func (s *Shard) RoundDownsampling(now time.Time, rules Cutoffs, label string) Cutoffs {
	return s.opts.roundDownsampling(now, rules, s.hasPairs(label, rules.Latest()))
}

func (o *Options) roundDownsampling(now time.Time, rules Cutoffs, paired bool) Cutoffs {
	rules, warm := slices.Clone(rules), now.Add(-o.WarmAfter).UnixMilli()
	for i := range rules {
		if t := rules[i].T; t <= warm || paired { // HA pairs must not be deduplicated before DueDedup does it
			rules[i].T = o.windowStart(min(t, warm), o.WarmWindow)
		} else {
			rules[i].T = o.windowStart(t, o.HotWindow)
		}
	}
	return rules
}

// hasPairs reports whether a series with samples before t may have the replica label.
func (s *Shard) hasPairs(label string, t int64) bool {
	defer s.querier.hold().release()
	return label != "" && s.querier.hasLabelLocked(label, model.TimeRange{MinT: math.MinInt64, MaxT: t})
}

// DueDownsampling returns the operation that the shard should propose at now, or nil. The rules select
// the samples that are old enough, and label is as for DueDedup. An operation is due if a rounded cutoff
// has advanced, or if many samples before the cutoffs have been imported and flushed.
func (s *Shard) DueDownsampling(now time.Time, rules Cutoffs, label string) []byte {
	if rules.Latest() == math.MinInt64 || s.opts.HotWindow.Milliseconds()%model.DownsampleInterval != 0 {
		return nil
	}
	if !s.hasPairs(label, rules.Latest()) {
		label = ""
	}
	rules, last := s.opts.roundDownsampling(now, rules, label != ""), lastDownsampling(s.head.state().dedups)
	due := !last.rules().Covers(rules)
	all, imported := map[int64]int64{}, map[int64]int64{}
	for _, b := range s.Blocks() {
		window := s.opts.windowStart(b.MinT, s.opts.ColdWindow)
		if b.MinT >= rules.Latest() {
			continue
		}
		if all[window] += b.Samples; b.ToIndex > last.Index {
			imported[window] += b.Samples
		}
	}
	for window, samples := range imported {
		due = due || samples*backfillShare >= all[window]
	}
	if !due {
		return nil
	}
	return AppendDownsampleOp(nil, rules, label)
}

// changesGroup reports whether the pending downsamplings require a group of blocks to be rewritten.
// Every entry makes all old blocks pending, but most of them have nothing left to downsample.
func (c *compactor) changesGroup(ctx context.Context, group []BlockRef) (bool, error) {
	if !slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDownsampling(c.manifest.Dedups) }) {
		return false, nil
	}
	src := c.blocks.groupSource(c.manifest, c.view, group)
	if err := src.start(ctx); err != nil {
		return false, err
	}
	tiered := slices.ContainsFunc(group, func(b BlockRef) bool { return b.Object != nil })
	disjoint := len(group) == 1 || !tiered && len(runsOf(group)) == 1
	var m merger
	for _, _, ok := src.next(); ok; _, _, ok = src.next() {
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		if !src.awaitsDownsampling() {
			continue
		}
		// Open blocks keep their old BlockRef, so reads repeat an entry that was skipped. That is
		// harmless only for blocks that do not overlap, because one of them might be rewritten later.
		if !disjoint {
			return true, nil
		}
		if tiered {
			if !src.downsampledAlready(&group[0]) {
				return true, nil
			}
		} else if _, err := src.read(&m, nil); err != nil || src.r.group.downsampled {
			return err == nil, err
		}
	}
	return false, src.err
}

// awaitsDownsampling reports whether a pending entry selects raw floats of the current series.
func (f *blockSource) awaitsDownsampling() bool {
	return slices.ContainsFunc(f.current, func(c *cursor) bool {
		if len(c.Chunks) == 0 || c.Chunks[0].Kind != chunk.Floats {
			return false
		}
		minT := c.Chunks[0].MinT
		return pendingCutoff(f.dedups[stage(f.dedups, c.b.ref.ToIndex, c.b.ref.DedupedBy):], f.key, minT) > minT
	})
}

// wholeIntervals widens a time range to the intervals that it touches.
func wholeIntervals(minT, maxT int64) model.TimeRange {
	if rollup.Downsamplable(minT) {
		minT = model.DownsampleStart(minT)
	}
	if rollup.Downsamplable(maxT) {
		maxT = model.DownsampleStart(maxT) + rollup.IntervalLength - 1
	}
	return model.TimeRange{MinT: minT, MaxT: maxT}
}
