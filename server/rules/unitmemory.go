package rules

import "math"

// UnitMemory returns the part of StateBytes that each running unit of the lease uses, and the memory for all of
// them. That is below the limit, so that a cluster can move groups before their rules omit new alerts.
func (m *Manager) UnitMemory() (sizes map[uint64]int64, capacity int64) {
	if m.pool == nil {
		return nil, math.MaxInt64
	}
	sizes = map[uint64]int64{}
	for _, g := range m.list() {
		if !g.spec.local && m.o.grant(g.spec) != 0 {
			sizes[g.spec.unit()] += g.chargedBytes()
		}
	}
	_, size := m.pool.Usage()
	return sizes, size / 8 * 7
}

// chargedBytes returns the memory of the group in the pool.
func (g *group) chargedBytes() (bytes int64) {
	for _, r := range g.rules {
		bytes += r.charge.Bytes()
	}
	return bytes + g.staleCharge.Bytes()
}
