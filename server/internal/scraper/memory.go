package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/server/internal/scrapeloop"
)

// smallTarget is the maximum charge of a target that takes priority over larger ones, in bytes.
const smallTarget = 1 << 20

// minSmallWrites is the minimum size of memoryBudget.smallWrites, in bytes.
const minSmallWrites = 16 << 20

// errNoMemory means that a response would fit if there were fewer other targets.
var errNoMemory = errors.New("scrape memory limit exceeded")

// memoryBudget limits the memory of all targets together. A charge outlasts the scrape, because the target's
// scrapepage.Page remembers its lines.
type memoryBudget struct {
	maxLimit, targetLimit int64
	// writes limits the total weight of the large scrapes that are being written. With the copies for replication, they
	// take up to twice as much memory.
	writes *semaphore.Weighted
	// smallWrites is the same for scrapes of up to smallTarget, which must not wait behind a large one.
	smallWrites *semaphore.Weighted
	writing     atomic.Int64 // held of both

	mu      sync.Mutex
	limit   int64 // of used; at most maxLimit
	used    int64
	removed int64               // the part of used for the series of removed targets that await their stale markers
	charges map[targetKey]int64 // in bytes

	rejected map[targetKey]int64 // the reservation that has failed in the current scrape for lack of memory
	sizes    map[targetKey]targetSize
}

// targetKey omits the labels of a target, so that one whose labels change keeps its memory.
type targetKey struct {
	job, url string
	ordinal  int // see scrapeloop.Target
}

func keyOf(t *scrapeloop.Target) targetKey { return targetKey{t.Job, t.String(), t.Ordinal} }

// newMemoryBudget returns a budget of n bytes, or without a limit if n is 0. Two fifths are for large writes.
// Small writes can use a further tenth while the storage is slow.
func newMemoryBudget(n int64) *memoryBudget {
	fifth := cmp.Or(n, math.MaxInt64) / 5
	return &memoryBudget{limit: 3 * fifth, maxLimit: 3 * fifth, targetLimit: fifth, writes: semaphore.NewWeighted(fifth),
		smallWrites: semaphore.NewWeighted(max(minSmallWrites, fifth/4)),
		charges:     map[targetKey]int64{}, rejected: map[targetKey]int64{}, sizes: map[targetKey]targetSize{}}
}

// startWrite waits until a scrape with a scrapepage.Result.WriteBytes can be written. The caller must pass the weight to endWrite.
func (m *memoryBudget) startWrite(bytes int64) (weight int64) {
	weight = min(bytes, m.targetLimit)
	_ = m.writesOf(weight).Acquire(context.Background(), weight) // fails only with the context
	m.writing.Add(weight)
	return weight
}

func (m *memoryBudget) endWrite(weight int64) {
	m.writing.Add(-weight)
	m.writesOf(weight).Release(weight)
}

// writesOf returns the limit for the writes of a weight.
func (m *memoryBudget) writesOf(weight int64) *semaphore.Weighted {
	if weight <= smallTarget {
		return m.smallWrites
	}
	return m.writes
}

// WriteBytes returns the memory of the samples that have been read, and of the scrapes that are being written.
func (s *Scraper) WriteBytes() int64 { return s.pages.ReadBytes() + 2*s.memory.writing.Load() }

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

// reserve raises the charge of a target to at least n bytes. The last eighth of the limit is for small targets.
func (m *memoryBudget) reserve(target targetKey, n int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.rejected, target)
	previous := m.charges[target]
	others := m.used - previous
	switch {
	case n > m.targetLimit:
		return fmt.Errorf("scrape memory limit exceeded: the response requires at least %d bytes, and the maximum per target is %d; raise scrape-memory-bytes or the memory limit", n, m.targetLimit)
	case n <= previous:
		return nil
	case others+n > m.limit || n > smallTarget && others+n > m.limit/8*7:
		m.rejected[target] = n
		remedy := "raise scrape-memory-bytes or the memory limit"
		if m.limit < m.maxLimit {
			remedy = "series use the rest, so raise the memory limit"
		}
		return fmt.Errorf("%w: the response requires at least %d bytes, and other targets use %d of %d; %s", errNoMemory, n, others, m.limit, remedy)
	}
	m.used = others + n
	m.charges[target] = n
	return nil
}

// settle sets the charge of a target to the memory that it keeps after a scrape.
func (m *memoryBudget) settle(target targetKey, n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recordSizeLocked(target, n)
	m.used += n - m.charges[target]
	m.charges[target] = n
}

// usedRatio is 1 when large targets start to be skipped.
func (m *memoryBudget) usedRatio() float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return float64(m.used) / float64(max(1, m.limit/8*7))
}

// retain releases the charges of all targets except the given ones, which are grouped by job. removed is the
// memory that the other targets still use.
func (m *memoryBudget) retain(active map[string][]*scrapeloop.Target, removed int64) {
	keep := map[targetKey]bool{}
	for _, targets := range active {
		for _, t := range targets {
			keep[keyOf(t)] = true
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used += removed - m.removed
	m.removed = removed
	for target, charge := range m.charges {
		if !keep[target] {
			m.used -= charge
			delete(m.charges, target)
			delete(m.sizes, target)
		}
	}
}
