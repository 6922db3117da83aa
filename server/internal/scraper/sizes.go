package scraper

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/wal/clock"
)

// sizeInterval is how often the memory of the targets is reported to the cluster.
const sizeInterval = 5 * time.Second

// targetSize is the memory that a target has needed in its last scrape.
type targetSize struct {
	bytes    int64
	rejected bool // other targets use the memory, so bytes is only a minimum
}

// recordSizeLocked records the size of a target after a scrape, from which it keeps n bytes.
func (m *memoryBudget) recordSizeLocked(target targetKey, n int64) {
	requested, rejected := m.rejected[target]
	delete(m.rejected, target)
	m.sizes[target] = targetSize{bytes: max(n, requested), rejected: rejected}
}

// sizesByUnit returns the sizes of the units of the given targets, and the memory up to which targets of any size are
// accepted. A rejected target counts as at least an average one, because a full node rejects it before its size is known.
func (m *memoryBudget) sizesByUnit(active map[string][]*scrapeloop.Target) (sizes map[uint64]int64, capacity int64) {
	type member struct {
		unit uint64
		key  targetKey
	}
	var members []member
	for _, targets := range active {
		for _, target := range targets {
			members = append(members, member{unitOf(target.Target), keyOf(target)})
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	var total, accepted int64
	for _, size := range m.sizes {
		if !size.rejected {
			total += size.bytes
			accepted++
		}
	}
	sizes = make(map[uint64]int64, len(members))
	for _, x := range members {
		size, measured := m.sizes[x.key]
		if size.rejected {
			size.bytes = max(size.bytes, total/max(1, accepted))
		}
		if measured {
			sizes[x.unit] += size.bytes
		}
	}
	return sizes, m.limit / 8 * 7
}

// reportSizes reports the memory of the units to the cluster until ctx is canceled.
func (s *Scraper) reportSizes(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), sizeInterval)) {
		sizes, capacity := s.memory.sizesByUnit(s.loops.Active())
		if index := s.units.Load(); index != nil {
			for _, j := range index.jobs {
				if !j.overLimit && s.o.lease().Grant(j.id) != 0 {
					sizes[j.id] = 0 // it has only dropped targets
				}
			}
		}
		s.o.lease().SetMemory(sizes, capacity)
	}
}
