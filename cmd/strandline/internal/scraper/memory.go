package scraper

import (
	"fmt"
	"sync"

	"github.com/prometheus/prometheus/scrape"
)

// memoryBudget limits the memory of all targets together. A charge outlasts the scrape, because the
// scrape package caches every series.
type memoryBudget struct {
	limit   int64
	mu      sync.Mutex
	used    int64
	charges map[targetKey]int64
}

type targetKey struct{ job, url string }

func (m *memoryBudget) get(target targetKey) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.charges[target]
}

// set replaces the charge of a target. Only an increase can fail. The last eighth of the limit is for small targets.
func (m *memoryBudget) set(target targetKey, n int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	others := m.used - m.charges[target]
	if n > m.charges[target] && (others+n > m.limit || n > 1<<20 && others+n > m.limit/8*7) {
		return fmt.Errorf("scrape memory limit exceeded: the response requires at least %d bytes, and other targets use %d of %d", n, others, m.limit)
	}
	m.used, m.charges[target] = others+n, n
	return nil
}

// retain releases the charges of all targets except the given ones, which are grouped by job.
func (m *memoryBudget) retain(active map[string][]*scrape.Target) {
	keep := map[targetKey]bool{}
	for job, targets := range active {
		for _, t := range targets {
			keep[targetKey{job, t.URL().String()}] = true
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for target, n := range m.charges {
		if !keep[target] {
			m.used -= n
			delete(m.charges, target)
		}
	}
}

// worthPooling reports whether a buffer should be reused. Otherwise, every buffer in a pool would
// grow to the size of the largest target.
func worthPooling(used, capacity int) bool { return capacity <= max(1<<20, 4*used) }
