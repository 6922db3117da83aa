package shard

import (
	"iter"
	"maps"
	"slices"
	"time"
)

// compactionPlanner decides which blocks to compact. Its methods are pure functions of its fields, and
// are tested with the scenarios in testdata/compaction. The compactor checks disk space and runs the plans.
type compactionPlanner struct {
	opts        *Options // only the windows, the ages and MergeAt are used
	manifest    *Manifest
	lastDedup   Dedup           // the last one applied, which the manifest may not include yet
	quarantined map[string]bool // by block name
	outdated    map[string]bool // by block name; see liveBlock.outdated
	tooLarge    map[string]bool // by block name; see liveBlock.tooLarge

	cutoff    int64         // the last retention cutoff applied
	retention time.Duration // see SizeLimit.effectiveRetention
	halve     []string      // see SizeLimit.Halve
}

// compaction replaces blocks of one window with one blockRun.
type compaction struct {
	blocks []BlockRef // oldest in the log first
	into   Tier
	start  int64 // of the window, in milliseconds
	// narrowest requests as many parts as possible, whatever the retention is.
	narrowest bool
	// finished means that the window is unlikely to receive more samples.
	finished bool
}

// tierWindow returns the width of a tier's windows.
func (o *Options) tierWindow(t Tier) time.Duration {
	return [...]time.Duration{Hot: o.HotWindow, Warm: o.WarmWindow, Cold: o.ColdWindow}[t]
}

// compactions yields the compactions into a tier that are due at now, oldest window first.
func (p *compactionPlanner) compactions(into Tier, now time.Time) iter.Seq[compaction] {
	return func(yield func(compaction) bool) {
		windows := map[int64][]BlockRef{}
		for _, b := range p.manifest.Blocks {
			if b.Tier <= into {
				start := p.opts.windowStart(b.MinT, p.opts.tierWindow(into))
				windows[start] = append(windows[start], b)
			}
		}
		for _, start := range slices.Sorted(maps.Keys(windows)) {
			group := p.unsealed(windows[start], into)
			if len(group) == 0 || p.anyUnmergeable(group) || p.waitsForDedup(group, into) {
				continue
			}
			_, end := p.opts.windowOf(start, p.opts.tierWindow(into))
			job := compaction{blocks: p.choose(group, into, end, now), into: into, start: start, finished: p.finished(end, now)}
			if len(job.blocks) > 0 && !yield(job) {
				return
			}
		}
	}
}

// finished reports whether a window whose last millisecond is end is unlikely to receive more samples.
func (p *compactionPlanner) finished(end int64, now time.Time) bool {
	return end < now.Add(-p.opts.HotWindow).UnixMilli()-1
}

// choose returns the blocks to compact in a window whose last millisecond is end, or none. Each case is
// one policy.
func (p *compactionPlanner) choose(group []BlockRef, into Tier, end int64, now time.Time) []BlockRef {
	cutoff := func(age time.Duration) int64 { return now.Add(-age).UnixMilli() }
	promotes := slices.ContainsFunc(group, func(b BlockRef) bool { return b.Tier < into })
	switch {
	case into == Hot && p.finished(end, now):
		// The window becomes one run.
		return atLeast(2, group)
	case into == Hot:
		// The window still receives flushes, which are merged in batches.
		return atLeast(p.opts.MergeAt, withoutLargeByBytes(group))
	case promotes && (into == Warm && end < cutoff(p.opts.WarmAfter) || into == Cold && end < cutoff(p.opts.ColdAfter)):
		// The window is old enough for the tier. A single block moves too.
		return p.withoutLargeBySamples(group, into)
	case !promotes && len(duplicatesOf(group)) > 0:
		// A repair has added blocks from a replica that divides the window differently.
		return group
	case !promotes && into == Cold:
		// A backfill has been flushed directly to the cold tier; see flusher.coarser.
		return atLeast(2, p.withoutLargeBySamples(group, into))
	}
	return nil
}

// atLeast returns the group if it has at least n runs, and otherwise nil.
func atLeast(n int, group []BlockRef) []BlockRef {
	if len(runsOf(group)) < n {
		return nil
	}
	return group
}

// smallBlock is the size in bytes up to which the cost of rewriting a block is negligible.
const smallBlock = 4 << 20

// withoutLargeByBytes omits the oldest runs of a group while they are large compared with the rest.
// Otherwise a window with many flushes would be rewritten completely after every few of them.
func withoutLargeByBytes(group []BlockRef) []BlockRef {
	for _, run := range runsOf(group) {
		rest := group[len(run):]
		if totalBytes(run) <= max(smallBlock, totalBytes(rest)/2) {
			return group
		}
		group = rest
	}
	return nil
}

// A warm or cold block with more than lateFloor samples is merged with late samples only when they
// amount to 1/lateShare of it. Until then, they form smaller blocks in the same tier.
const (
	lateShare = 8
	lateFloor = 10_000
)

// withoutLargeBySamples omits the oldest runs of a group while they are already in the target tier and
// are much larger than the rest. A pending deduplication needs all blocks of the window.
func (p *compactionPlanner) withoutLargeBySamples(group []BlockRef, into Tier) []BlockRef {
	if slices.ContainsFunc(group, p.pending) {
		return group
	}
	for _, run := range runsOf(group) {
		rest := group[len(run):]
		if len(rest) == 0 || run[0].Tier != into || totalSamples(run) <= max(lateFloor, totalSamples(rest)*lateShare) {
			break
		}
		group = rest
	}
	return group
}

// halvings yields the blocks that are too wide to be deleted whole. A block is halved only when retention has reached
// it, so a change of the retention does not rewrite the rest of the history.
func (p *compactionPlanner) halvings(yield func(BlockRef) bool) {
	maxWidth := p.opts.MaxBlockWidth(p.retention).Milliseconds()
	for _, b := range p.manifest.Blocks {
		expiring := b.MinT < p.cutoff && p.cutoff <= b.MaxT
		due := expiring && b.MaxT-b.MinT >= maxWidth || slices.Contains(p.halve, b.Name)
		if !due || p.quarantined[b.Name] || p.manifest.sealed(&b) {
			continue
		}
		if _, ok := p.opts.Midpoint(&b); ok && !yield(b) {
			return
		}
	}
}

// pending reports whether a deduplication or a downsampling has yet to be applied to a block.
func (p *compactionPlanner) pending(b BlockRef) bool {
	return b.pending(p.manifest.Dedups, p.manifest.Deletes)
}

func (p *compactionPlanner) anyUnmergeable(group []BlockRef) bool {
	return slices.ContainsFunc(group, func(b BlockRef) bool { return p.quarantined[b.Name] || p.tooLarge[b.Name] })
}

// waitsForDedup reports whether a deduplication prevents the compaction of a group into a tier, because:
//
//   - the manifest does not include it until the next flush,
//   - it needs blocks of a higher tier too, or
//   - the tier is Hot, where deduplication is a separate step (see dedups).
func (p *compactionPlanner) waitsForDedup(group []BlockRef, into Tier) bool {
	return slices.ContainsFunc(group, func(b BlockRef) bool {
		if into != Hot && p.lastDedup.Index > p.manifest.Applied && b.MinT < p.lastDedup.reach() {
			return true
		}
		return p.pending(b) && (into == Hot || p.dedupOf(&b).into > into)
	})
}

// dedups yields, for each pending block, the compaction that would deduplicate and downsample it.
func (p *compactionPlanner) dedups(yield func(compaction) bool) {
	for _, b := range p.manifest.Blocks {
		if !p.pending(b) || p.awaitsSeal(&b) {
			continue
		}
		if job := p.dedupOf(&b); !p.anyUnmergeable(job.blocks) && !yield(job) {
			return
		}
	}
}

// dedupOf returns the compaction of all blocks that may have samples in the time range of b. Its tier is
// the highest of theirs.
func (p *compactionPlanner) dedupOf(b *BlockRef) compaction {
	for into := Cold; ; into-- {
		width, highest := p.opts.tierWindow(into), Hot
		job := compaction{into: into, start: p.opts.windowStart(b.MinT, width)}
		for _, x := range p.manifest.Blocks {
			if x.Tier <= into && p.opts.windowStart(x.MinT, width) == job.start {
				job.blocks, highest = append(job.blocks, x), max(highest, x.Tier)
			}
		}
		if highest == into {
			return job
		}
	}
}

// inSealedWindow reports whether a block is sealed, or holds late samples for a window that is.
func (p *compactionPlanner) inSealedWindow(b *BlockRef) bool {
	minT, maxT := p.opts.windowOf(b.MinT, p.opts.ColdWindow)
	return p.manifest.Seals.separate(0, minT, maxT) ||
		slices.ContainsFunc(p.manifest.Blocks, func(x BlockRef) bool { return x.Object != nil && x.MinT >= minT && x.MinT <= maxT })
}

// unsealed returns the blocks of one window that may be compacted into a tier. It modifies group.
func (p *compactionPlanner) unsealed(group []BlockRef, into Tier) []BlockRef {
	if !p.inSealedWindow(&group[0]) {
		return group
	}
	// A deduplication needs all blocks of the window. And a newer block must not get ahead of an older one
	// in the tiers, because a later compaction of the lower tier would reverse their order.
	if slices.ContainsFunc(group, func(b BlockRef) bool { return p.pending(b) || b.Tier < into && p.manifest.sealed(&b) }) {
		return nil
	}
	return slices.DeleteFunc(group, func(b BlockRef) bool { return p.manifest.sealed(&b) })
}

// awaitsSeal reports whether maintenance has already left a block to the next seal of its window.
func (p *compactionPlanner) awaitsSeal(b *BlockRef) bool {
	return p.outdated[b.Name] && p.inSealedWindow(b)
}
