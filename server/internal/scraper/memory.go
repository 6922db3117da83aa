package scraper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/scrape"
	"golang.org/x/sync/semaphore"
)

const (
	// smallTarget is the maximum charge of a target that takes priority over larger ones, in bytes.
	smallTarget = 1 << 20
	// seriesBytes is the memory of a series in the seriesTable and its share of the scrape cache, besides its labels.
	seriesBytes = 128
)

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
	waiting atomic.Int64 // requested of writes

	mu       sync.Mutex
	limit    int64 // of used; at most maxLimit
	used     int64
	removed  int64 // the part of used for the series of removed targets that await their stale markers
	charges  map[targetKey]charge
	rejected map[targetKey]int64 // size of the last response, if it did not fit in addition to the other targets
}

// charge is the memory of one target, in bytes.
type charge struct {
	// response is estimated before parsing. Half of it is for the text of the series, which the scrape cache uses as
	// keys, and half is for their labels.
	response int64
	// labels is measured while parsing. It exceeds its half of response if target labels or relabeling add to it.
	labels int64
	// reserved is the charge after the last successful scrape. It outlasts the scrape cache, so that the target
	// can recover even if the memory is full.
	reserved int64
	// failures is the number of consecutive failed or empty scrapes.
	failures int
}

func (c charge) needed() int64 { return max(c.response, c.response/2+c.labels) }

func (c charge) total() int64 { return max(c.needed(), c.reserved) }

// maxLabels returns the size of the labels that the charge covers.
func (c charge) maxLabels() int64 { return c.total() - c.response/2 }

type targetKey struct{ job, url string }

func keyOf(t *scrape.Target) targetKey {
	job, _ := url.QueryUnescape(t.GetValue(jobLabel)) // escaped by useProxy
	return newTargetKey(job, *t.URL())
}

// newTargetKey omits the zone of an IPv6 address, because the proxy gets the address from the Host header, which lacks it.
func newTargetKey(job string, u url.URL) targetKey {
	zone, end := strings.IndexByte(u.Host, '%'), strings.LastIndexByte(u.Host, ']')
	if 0 <= zone && zone < end {
		u.Host = u.Host[:zone] + u.Host[end:]
	}
	return targetKey{job, u.String()}
}

// newMemoryBudget returns a budget of n bytes, or without a limit if n is 0. Two fifths are for writes.
func newMemoryBudget(n int64) *memoryBudget {
	fifth := cmp.Or(n, math.MaxInt64) / 5
	return &memoryBudget{limit: 3 * fifth, maxLimit: 3 * fifth, targetLimit: fifth, writes: semaphore.NewWeighted(fifth),
		charges: map[targetKey]charge{}, rejected: map[targetKey]int64{}}
}

// startWrite waits until a target's scrape can be written. The caller must pass the weight to endWrite.
func (m *memoryBudget) startWrite(target targetKey) (weight int64) {
	if weight = m.get(target).total(); weight <= smallTarget {
		return 0
	}
	m.waiting.Add(weight)
	defer m.waiting.Add(-weight)
	_ = m.writes.Acquire(context.Background(), weight) // fails only with the context
	m.writing.Add(weight)
	return weight
}

func (m *memoryBudget) endWrite(weight int64) {
	m.writing.Add(-weight)
	m.writes.Release(weight)
}

// WriteBytes returns the memory of the large scrapes that are being parsed and written, and of the responses that wait for that.
func (s *Scraper) WriteBytes() int64 { return 2*s.memory.writing.Load() + s.memory.waiting.Load()/2 }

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

func (m *memoryBudget) get(target targetKey) charge {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.charges[target]
}

// set replaces the charge for a target's response.
func (m *memoryBudget) set(target targetKey, response int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.response = response
	return m.replaceLocked(target, c)
}

// growLabels raises the charge for a target's labels.
func (m *memoryBudget) growLabels(target targetKey, labels int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.labels = labels
	err := m.replaceLocked(target, c)
	if errors.Is(err, errNoMemory) && m.rejected[target] == 0 {
		m.rejectLocked(target, c.response/2)
	}
	return err
}

// replaceLocked replaces the charge of a target. Only an increase can fail. The last eighth of the limit is for small targets.
func (m *memoryBudget) replaceLocked(target targetKey, c charge) error {
	n, previous := c.total(), m.charges[target].total()
	others := m.used - previous
	if n > m.targetLimit {
		return fmt.Errorf("scrape memory limit exceeded: the response requires at least %d bytes, and the maximum per target is %d; raise scrape-memory-bytes or the memory limit", n, m.targetLimit)
	} else if n > previous && (others+n > m.limit || n > smallTarget && others+n > m.limit/8*7) {
		remedy := "raise scrape-memory-bytes or the memory limit"
		if m.limit < m.maxLimit {
			remedy = "series use the rest, so raise the memory limit"
		}
		return fmt.Errorf("%w: the response requires at least %d bytes, and other targets use %d of %d; %s", errNoMemory, n, others, m.limit, remedy)
	}
	m.storeLocked(target, c)
	return nil
}

func (m *memoryBudget) storeLocked(target targetKey, c charge) {
	m.used += c.total() - m.charges[target].total()
	m.charges[target] = c
}

// finish lowers the charge for a target's response after it has been read. rejected is the size of
// the response after errNoMemory, and otherwise 0.
func (m *memoryBudget) finish(target targetKey, response, rejected int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.response = min(c.response, response)
	m.storeLocked(target, c)
	m.rejectLocked(target, rejected)
}

func (m *memoryBudget) rejectLocked(target targetKey, size int64) {
	delete(m.rejected, target)
	if size > 0 && 2*size <= m.targetLimit {
		m.rejected[target] = size
	}
}

// succeeded lowers the charge of a target to that of a successful scrape, and reserves it. It ignores a decrease
// of up to a sixteenth, because the size of a response varies with its values.
func (m *memoryBudget) succeeded(target targetKey, labels int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.labels = min(c.maxLabels(), labels)
	if n := c.needed(); n > c.reserved || n < c.reserved-c.reserved/16 {
		c.reserved = n
	}
	c.failures = 0
	m.storeLocked(target, c)
}

// failed counts a failed or empty scrape, and returns the new charge.
func (m *memoryBudget) failed(target targetKey) charge {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.failures++
	if c.failures >= maxFailedScrapes {
		c.reserved = 0
	}
	m.storeLocked(target, c)
	return c
}

// release lowers the charge of a target that has no cached series to the size of its metadata, or to its reservation.
func (m *memoryBudget) release(target targetKey, metadata int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.charges[target]
	c.response = min(c.response, metadata)
	c.labels = 0
	m.storeLocked(target, c)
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

// retain releases the charges of all targets except the given ones, which are grouped by job. removed is the
// memory that the other targets still use.
func (m *memoryBudget) retain(active map[string][]*scrape.Target, removed int64) {
	keep := map[targetKey]bool{}
	for job, targets := range active {
		for _, t := range targets {
			keep[newTargetKey(job, *t.URL())] = true
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used += removed - m.removed
	m.removed = removed
	for target, c := range m.charges {
		if !keep[target] {
			m.used -= c.total()
			delete(m.charges, target)
			delete(m.rejected, target)
		}
	}
}

// worthPooling reports whether a buffer should be reused. Otherwise, every buffer in a pool would
// grow to the size of the largest target.
func worthPooling(used, capacity int) bool { return capacity <= max(1<<20, 4*used) }
