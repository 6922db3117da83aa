package retention

import "cmp"

// SetDiskLimit sets the size limit that suits this node's disk, which is negative if the blocks can be stored elsewhere
// too. It applies only while no member sets Settings.Bytes; see followDisks. It must be called before Start.
func (m *Manager) SetDiskLimit(bytes int64) {
	m.updateReport(func(r *Report) { r.DiskLimit = bytes })
}

// followDisks returns p with the size limit that suits the disks of the members. isFirst reports that p has not been
// recorded yet.
func (m *Manager) followDisks(p *Policy, isFirst bool, peers map[string]*Report) *Policy {
	limit := commonDiskLimit(m.Report(), peers)
	if limit == 0 {
		return p
	}

	// An existing or restored store can hold more than the limit, and nobody has chosen to delete that. Its own limit
	// therefore only grows, and it never gets one if it has none.
	isNewStore := isFirst && m.Report().New
	if !isNewStore {
		limit = larger(p.bytes, limit)
	}
	return p.with(Settings{Bytes: limit})
}

// commonDiskLimit returns the smallest disk limit of all members. It returns 0 if one of them is down, has no disk limit
// or has an explicit size limit.
func commonDiskLimit(own *Report, peers map[string]*Report) int64 {
	usesDiskLimit := func(r *Report) bool { return r != nil && r.DiskLimit != 0 && r.settings().Bytes == 0 }
	if !usesDiskLimit(own) {
		return 0
	}

	smallest := own.DiskLimit
	for _, r := range peers {
		if !usesDiskLimit(r) {
			return 0
		}
		if larger(smallest, r.DiskLimit) == smallest {
			smallest = r.DiskLimit
		}
	}
	return smallest
}

// withDiskLimit fills in an absent size limit, so that it is not reported as missing if the disk provides it.
func (m *Manager) withDiskLimit(s Settings) Settings {
	s.Bytes = cmp.Or(s.Bytes, m.Report().DiskLimit)
	return s
}
