package shard

import (
	"cmp"
	"context"
	"math"
	"slices"
)

// closeGroup returns the blocks that a compaction must look at to deduplicate one of a window's
// blocks: all that may hold samples of its time. into is the tier of the largest.
func (c *compactor) closeGroup(b *BlockRef) (into Tier, group []BlockRef, start int64) {
	for _, m := range c.opts.moves() {
		start = c.opts.windowStart(b.MinT, m.window)
		group = group[:0]
		largest := Hot
		for _, x := range c.blocks.manifest.Blocks {
			if x.Tier <= m.into && c.opts.windowStart(x.MinT, m.window) == start {
				group, largest = append(group, x), max(largest, x.Tier)
			}
		}
		if largest == m.into {
			return m.into, group, start
		}
	}
	return Hot, group, start
}

// runDedups deduplicates, window by window, what no compaction into another tier has.
func (c *compactor) runDedups(ctx context.Context) error {
	for ctx.Err() == nil && !c.awaited.Load() {
		group, into, start := c.dueDedup()
		if len(group) == 0 {
			return nil
		}
		if err := c.runDedup(ctx, group, into, start); err != nil && !c.spoiled(group, err) {
			return err
		}
	}
	return context.Cause(ctx)
}

func (c *compactor) dueDedup() (group []BlockRef, into Tier, start int64) {
	bad := c.blocks.quarantined()
	for i := range c.blocks.manifest.Blocks {
		b := &c.blocks.manifest.Blocks[i]
		if !b.pending(c.blocks.manifest.Dedups, c.blocks.manifest.Deletes) || c.awaitsSeal(b) {
			continue
		}
		into, group, start = c.closeGroup(b)
		if !slices.ContainsFunc(group, func(x BlockRef) bool { return bad[x.Name] }) && (c.inSealedWindow(b) || c.roomFor(group, into)) {
			return group, into, start
		}
	}
	return nil, Hot, 0
}

func (c *compactor) runDedup(ctx context.Context, group []BlockRef, into Tier, start int64) error {
	m := c.blocks.manifest
	v := c.blocks.live.acquire()
	changes := slices.ContainsFunc(group, func(b BlockRef) bool { return b.awaitsDedup(m.Dedups, m.Deletes) }) &&
		slices.ContainsFunc(v.blocks, func(b *liveBlock) bool {
			return slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) && b.hasLabel(lastDedup(m).Label)
		})
	var err error
	if !changes {
		changes, err = c.changesGroup(ctx, v, group)
	}
	if err := cmp.Or(v.release(), err); err != nil {
		return err
	}
	if !changes {
		return c.noteDeduped(group)
	}
	if c.inSealedWindow(&group[0]) {
		c.leaveToSeal(group...)
		return nil
	}
	return c.compact(ctx, c.opts.moveInto(into), group, start)
}

// noteDeduped records that blocks hold nothing to deduplicate.
func (c *compactor) noteDeduped(group []BlockRef) error {
	last, names := lastDedup(c.blocks.manifest), map[string]bool{}
	for _, b := range group {
		names[b.Name] = true
	}
	return c.note(names, func(b *BlockRef) { b.DedupedBy, b.DedupedTo = last.Index, last.T })
}

// note changes what the manifest says of some blocks.
func (c *compactor) note(names map[string]bool, change func(*BlockRef)) error {
	if err := c.claimSpace(Hot, 0); err != nil {
		return err
	}
	noted := *c.blocks.manifest
	noted.Blocks = slices.Clone(noted.Blocks)
	for i := range noted.Blocks {
		if names[noted.Blocks[i].Name] {
			change(&noted.Blocks[i])
		}
	}
	c.blocks.manifest = &noted
	next := noted
	return c.blocks.commit(&next, nil, nil, nil)
}

// findPairs finds the series of the cursors' blocks that the compaction must deduplicate.
func (f *blockSource) findPairs() error {
	label := latestOf(f.dedups).Label
	if label == "" || !slices.ContainsFunc(f.cursors, func(c *cursor) bool { return c.b.hasLabel(label) }) {
		return nil
	}
	g := pairGroups{label: label, byKey: map[string][]*selected{}}
	byKey := map[string]*selected{}
	for _, c := range f.cursors {
		if err := c.b.r.Load(); err != nil {
			return f.blocks.suspect(c.b, err)
		}
		scan := c.b.r.Scan()
		for ord := range c.b.r.Meta().Series {
			if err := scan.Seek(uint32(ord)); err != nil {
				return f.blocks.suspect(c.b, err)
			}
			x := byKey[string(scan.Key)]
			if x == nil {
				x = &selected{key: string(scan.Key)}
				byKey[x.key] = x
				g.add(x)
			}
			x.blocks = append(x.blocks, blockPart{b: c.b, list: scan.List})
		}
	}
	f.pairs = map[string]*selected{}
	g.each(func(members []*selected) {
		f.group(members)
		for _, x := range members {
			f.pairs[x.key] = x
		}
	})
	return nil
}

// group makes series the members of a group.
func (f *blockSource) group(members []*selected) {
	m := f.blocks.manifest
	ks := m.Retention.narrow(m.Keeps, members[0].Key(), math.MinInt64)
	group := &pairGroup{blocks: f.blocks, members: members, dedups: f.dedups, keeps: ks, deletes: f.deletes, minT: m.Cut, maxT: math.MaxInt64}
	for _, x := range members {
		x.group = group
	}
}

// grouped returns the current series if gatherDeduped must read it, and otherwise nil.
func (f *blockSource) grouped() *selected {
	if x := f.pairs[string(f.key)]; x != nil || !f.awaitsDownsampling() {
		return x
	}
	x := &selected{key: string(f.key)}
	for _, c := range f.current {
		x.blocks = append(x.blocks, blockPart{b: c.b, list: c.List})
	}
	f.group([]*selected{x})
	return x
}
