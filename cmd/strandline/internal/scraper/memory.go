package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/scrape"
	"golang.org/x/sync/semaphore"
)

// smallTarget is the maximum charge of a target that takes priority over larger ones, in bytes.
const smallTarget = 1 << 20

// errNoMemory means that a response would fit if there were fewer other targets.
var errNoMemory = errors.New("scrape memory limit exceeded")

// memoryBudget limits the memory of all targets together. A charge outlasts the scrape, because the
// scrape package caches every series.
type memoryBudget struct {
	maxLimit, targetLimit int64
	// writes limits the total charge of the scrapes that are being parsed and written, which
	// temporarily takes about twice as much memory again.
	writes  *semaphore.Weighted
	writing atomic.Int64 // held of writes

	mu       sync.Mutex
	limit    int64 // of used; at most maxLimit
	used     int64
	charges  map[targetKey]int64
	rejected map[targetKey]int64 // size of the last response, if it did not fit in addition to the other targets
}

type targetKey struct{ job, url string }

func keyOf(t *scrape.Target) targetKey {
	job, _ := url.QueryUnescape(t.GetValue(jobLabel)) // escaped by useProxy
	return targetKey{job, t.URL().String()}
}

// newMemoryBudget returns a budget of n bytes, or without a limit if n is 0. Two fifths are for writes.
func newMemoryBudget(n int64) *memoryBudget {
	fifth := cmp.Or(n, math.MaxInt64) / 5
	return &memoryBudget{limit: 3 * fifth, maxLimit: 3 * fifth, targetLimit: fifth, writes: semaphore.NewWeighted(fifth),
		charges: map[targetKey]int64{}, rejected: map[targetKey]int64{}}
}

// startWrite waits until a target's scrape can be written. The caller must pass the weight to endWrite.
func (m *memoryBudget) startWrite(t *scrape.Target) (weight int64) {
	if weight = m.get(keyOf(t)); weight <= smallTarget {
		return 0
	}
	_ = m.writes.Acquire(context.Background(), weight) // fails only with the context
	m.writing.Add(weight)
	return weight
}

func (m *memoryBudget) endWrite(weight int64) {
	m.writing.Add(-weight)
	m.writes.Release(weight)
}

// WriteBytes returns the memory of the large scrapes that are being parsed and written.
func (s *Scraper) WriteBytes() int64 { return 2 * s.memory.writing.Load() }

// TargetBytes returns the memory that is charged for all targets.
func (s *Scraper) TargetBytes() int64 {
	s.memory.mu.Lock()
	defer s.memory.mu.Unlock()
	return s.memory.used
}

// MaxTargetBytes returns the part of Options.MemoryBytes that is for all targets.
func (s *Scraper) MaxTargetBytes() int64 { return s.memory.maxLimit }

// LimitTargetBytes sets the memory for all targets to at most MaxTargetBytes. It affects only new and growing targets.
func (s *Scraper) LimitTargetBytes(bytes int64) {
	s.memory.mu.Lock()
	defer s.memory.mu.Unlock()
	s.memory.limit = min(bytes, s.memory.maxLimit)
}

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
	if n > m.targetLimit {
		return fmt.Errorf("scrape memory limit exceeded: the response requires at least %d bytes, and the maximum per target is %d; raise scrape-memory-bytes or the memory limit", n, m.targetLimit)
	} else if n > m.charges[target] && (others+n > m.limit || n > smallTarget && others+n > m.limit/8*7) {
		remedy := "raise scrape-memory-bytes or the memory limit"
		if m.limit < m.maxLimit {
			remedy = "series use the rest, so raise the memory limit"
		}
		return fmt.Errorf("%w: the response requires at least %d bytes, and other targets use %d of %d; %s", errNoMemory, n, others, m.limit, remedy)
	}
	m.used, m.charges[target] = others+n, n
	return nil
}

// finish sets the charge of a target after a scrape, which must not be an increase. rejected is the size of
// the response after errNoMemory, and otherwise 0.
func (m *memoryBudget) finish(target targetKey, charge, rejected int64) {
	_ = m.set(target, charge)
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.rejected, target); rejected > 0 && 2*rejected <= m.targetLimit {
		m.rejected[target] = rejected
	}
}

func (m *memoryBudget) rejectedSize(t *scrape.Target) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rejected[keyOf(t)]
}

// usedRatio is 1 when large targets start to fail.
func (m *memoryBudget) usedRatio() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return float64(m.used) / float64(max(1, m.limit/8*7))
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
			delete(m.rejected, target)
		}
	}
}

// worthPooling reports whether a buffer should be reused. Otherwise, every buffer in a pool would
// grow to the size of the largest target.
func worthPooling(used, capacity int) bool { return capacity <= max(1<<20, 4*used) }
