package bucketdata

import (
	"cmp"
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
)

// table groups the index entries of a step by series. The same blocks and options always give the same table.
type table struct {
	step       *step
	blocks     []*openBlock
	entries    []entry // sorted by hash, and then by position
	series     []int   // the index of the first entry of each hash, sorted by the position of that entry
	corruption corruption
}

// entry is a series in the index of one block.
type entry struct {
	hash  uint64 // of the final labels
	block uint32 // index in table.blocks
	ref   uint32 // postings have 32 bits
}

func (e entry) position() uint64 { return uint64(e.block)<<32 | uint64(e.ref) }

func newTable(ctx context.Context, s *step, blocks []*openBlock, o *Options) (*table, error) {
	t := &table{step: s, blocks: blocks}
	for i, b := range blocks {
		if b.openErr != nil {
			t.corruption.add(b.block, b.openErr)
			continue
		}
		if err := t.addBlock(ctx, i, o); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(t.entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.position(), b.position()))
	})
	for i, e := range t.entries {
		if i == 0 || e.hash != t.entries[i-1].hash {
			t.series = append(t.series, i)
		}
	}
	slices.SortFunc(t.series, func(a, b int) int { return cmp.Compare(t.entries[a].position(), t.entries[b].position()) })
	return t, nil
}

// addBlock adds the selected series of a block that have samples in the step.
func (t *table) addBlock(ctx context.Context, i int, o *Options) error {
	return t.blocks[i].eachSeries(ctx, t.step, o, &t.corruption, func(m member) error {
		t.entries = append(t.entries, entry{hash: xxhash.Sum64(m.key), block: uint32(i), ref: uint32(m.ref)})
		return nil
	})
}

// eachSeries calls visit for the selected series that have samples in a step, and adds unreadable entries to c.
// The chunks of a member are valid until visit returns.
func (b *openBlock) eachSeries(ctx context.Context, s *step, o *Options, c *corruption, visit func(member) error) error {
	name, value := index.AllPostingsKey()
	postings, err := b.index.Postings(ctx, name, value)
	if err != nil {
		c.add(b.block, err)
		return context.Cause(ctx)
	}
	builder := labels.NewScratchBuilder(16)
	var metas []chunks.Meta
	for postings.Next() && ctx.Err() == nil {
		if err := b.index.Series(postings.At(), &builder, &metas); err != nil {
			c.add(b.block, err)
			continue
		}
		if !slices.ContainsFunc(metas, s.overlaps) {
			continue
		}
		id, selected, err := b.identify(builder.Labels(), o)
		if err == nil && selected {
			err = visit(member{identity: id, block: b, ref: postings.At(), chunks: metas})
		}
		if err != nil {
			return err
		}
	}
	if err := postings.Err(); err != nil {
		c.add(b.block, err)
	}
	return context.Cause(ctx)
}

// overlaps reports whether a chunk can have samples in the step. The time of a downsampled chunk is that of
// the ends of its windows, which are in the same hours as their samples.
func (s *step) overlaps(m chunks.Meta) bool { return m.MaxTime >= s.minT && m.MinTime < s.maxT }

func (s *step) contains(t int64) bool { return s.minT <= t && t < s.maxT }

// member is the decoded form of an entry.
type member struct {
	identity
	block  *openBlock
	ref    storage.SeriesRef
	chunks []chunks.Meta
}

// members returns the entries that have the same hash as the entry at index first.
func (t *table) members(first int, o *Options) ([]member, error) {
	var members []member
	builder := labels.NewScratchBuilder(16)
	for _, e := range t.entries[first:] {
		if e.hash != t.entries[first].hash {
			break
		}
		m := member{block: t.blocks[e.block], ref: storage.SeriesRef(e.ref)}
		err := m.block.index.Series(m.ref, &builder, &m.chunks)
		if err != nil {
			return nil, err
		}
		if m.identity, _, err = m.block.identify(builder.Labels(), o); err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}
