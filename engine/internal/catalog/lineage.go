package catalog

import (
	"cmp"
	"slices"
)

// Until a split creates a shard, its series are in its parent, and its log continues at the index of the
// split. The parent's states and sections from before the split therefore also restore the child.

// lineage returns the objects of a shard, preceded by those that it inherits from its ancestors.
func lineage[T any](c *Catalog, own map[int][]T, shard int, lastSplit func(T) int) []T {
	if shard < c.Layout.Base {
		return slices.Clone(own[shard])
	}
	inherited := lineage(c, own, c.Layout.Parent(shard), lastSplit)
	return append(slices.DeleteFunc(inherited, func(x T) bool { return lastSplit(x) > shard }), own[shard]...)
}

// statesOf returns the states from which a shard can be restored, oldest first.
func (c *Catalog) statesOf(shard int) []*state {
	return lineage(c, c.states, shard, func(st *state) int { return st.lastSplit })
}

// sectionsOf returns the sections that contain a shard's writes, ordered by their first index.
func (c *Catalog) sectionsOf(shard int) []Section {
	sections := lineage(c, c.sections, shard, func(s Section) int { return s.LastSplit })
	slices.SortStableFunc(sections, func(a, b Section) int { return cmp.Compare(a.First, b.First) })
	return sections
}

// planShards adds the plan of each shard that exists at the point of p. A split counts as soon as one
// shard's plan includes it, and so do all earlier ones, although their shards may not have reached them.
func (c *Catalog) planShards(p *Plan, plan func(shard int) (ShardPlan, error)) error {
	p.Layout = c.Layout
	p.Layout.Shards = c.Layout.Base
	for shard := range c.Layout.Shards {
		sp, err := plan(shard)
		if err != nil {
			return err
		}
		p.Shards, p.Layout.Shards = append(p.Shards, sp), max(p.Layout.Shards, sp.lastSplit)
	}
	p.Shards = p.Shards[:p.Layout.Shards]
	return nil
}
