package shard

import (
	"bytes"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/block"
)

// groupSource returns a source that merges a group of blocks and applies all pending changes.
func (bs *blockSet) groupSource(v *view, group []BlockRef) (*blockSource, error) {
	m := bs.manifest
	src := &blockSource{blocks: bs, deletes: m.Deletes}
	for _, b := range v.blocks {
		if slices.ContainsFunc(group, func(g BlockRef) bool { return g.Name == b.ref.Name }) {
			src.cursors = append(src.cursors, &cursor{b: b, Scan: b.r.Scan()})
		}
	}
	if !slices.ContainsFunc(group, func(b BlockRef) bool { return b.pending(m.Dedups, m.Deletes) }) {
		return src, nil
	}
	src.dedups = m.Dedups
	return src, src.findPairs()
}

// cursor walks one block in order of key.
type cursor struct {
	*block.Scan
	b   *liveBlock
	ord uint32
	end bool
}

// load finds the series at hand, or the next that can be read if r may omit any.
func (c *cursor) load(r *seriesReader) error {
	if err := c.b.r.Load(); err != nil {
		c.end = true
		return r.orOmit(c.b, err)
	}
	for ; int(c.ord) < c.b.r.Meta().Series; c.ord++ {
		if err := c.Seek(c.ord); err == nil || r.orOmit(c.b, err) != nil {
			return err
		}
	}
	c.end = true
	return nil
}

// blockSource reads blocks together, by key. Its cursors are oldest in the log first.
type blockSource struct {
	blocks  *blockSet
	cursors []*cursor
	current []*cursor // at the current key
	key     []byte
	pairs   map[string]*selected // series of which not all is kept; nil if there is nothing to deduplicate
	dedups  []Dedup              // nil if none is pending
	deletes deletes              // to be done
	r       seriesReader
	err     error // of next
}

func (f *blockSource) start() error {
	for _, c := range f.cursors {
		if err := c.load(&f.r); err != nil {
			return f.blocks.suspect(c.b, err)
		}
	}
	return nil
}

func (f *blockSource) next() ([]byte, uint32, bool) {
	for _, c := range f.current {
		c.ord++
		if f.err = c.load(&f.r); f.err != nil {
			f.err = f.blocks.suspect(c.b, f.err)
			return nil, 0, false
		}
	}
	f.current = f.current[:0]
	for _, c := range f.cursors {
		if c.end {
			continue
		}
		cmp := -1
		if len(f.current) > 0 {
			cmp = bytes.Compare(c.Key, f.current[0].Key)
		}
		if cmp < 0 {
			f.current = f.current[:0]
		}
		if cmp <= 0 {
			f.current = append(f.current, c)
		}
	}
	if len(f.current) == 0 {
		return nil, 0, false
	}
	last := f.current[len(f.current)-1]
	f.key = last.Key
	return f.key, uint32(last.No), true
}

func (f *blockSource) read(m *merger, ex []blob) ([]blob, error) {
	gone := f.deletes.of(f.key)
	if gone.bySplit() { // the series belongs to another shard: it is neither decoded nor counted as deleted
		return ex, nil
	}
	if x := f.grouped(); x != nil {
		if err := x.gatherDeduped(&f.r); err != nil {
			return ex, err
		}
		*m, f.r.m = f.r.m, *m
		return append(ex, f.r.ex...), nil
	}
	f.r.m.reset()
	f.r.ex = f.r.ex[:0]
	for _, c := range f.current {
		had := len(f.r.ex)
		if err := f.r.readBlock(c.b, c.List, math.MinInt64, math.MaxInt64); err != nil {
			return ex, f.blocks.suspect(c.b, err)
		}
		ks := f.blocks.manifest.Retention.narrow(f.blocks.manifest.Keeps, f.key, c.b.ref.MinT)
		f.r.ex = ks.filter(c.b.ref.ToIndex, &f.r.m, f.r.ex, had)
		f.r.ex = gone.filter(c.b.ref.pendingFrom(), &f.r.m, f.r.ex, had)
	}
	*m, f.r.m = f.r.m, *m // the other is reset before it is read into
	return append(ex, f.r.ex...), nil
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
