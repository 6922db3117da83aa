package otlp

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/strandline-db/strandline/shard/model"
)

// Most SDKs give all cumulative counters the start of their process, although a counter has no data point until its first
// event. That start does not show when the event happened, so queries would miss it in a process that has run for long.
// The previous export of the process does show it: a counter that it lacked was 0. This file stores that 0.
//
// A wrong 0 would count the whole value again, so all of these must hold:
//
//   - The counter is from an SDK. The receivers of a collector report counters of other systems, which have a value long
//     before someone enables them.
//   - The export has every metric and counter of the previous one. Otherwise, a collector may have renamed an attribute,
//     or may send the resource in several parts.
//   - The series has no stored sample since its start. Otherwise, it is reported only at times, or relabeling merges it.

const (
	// maxExportGap is how old the previous export may be, in milliseconds.
	maxExportGap = 60 * 60_000
	// maxZeroAge is how long before its counter a 0 is stored, in milliseconds. It is the default interval of the SDKs. Behind a
	// load balancer, the previous export that this node has received can be older than the range of an alert.
	maxZeroAge = 60_000
	// generationBytes is half the memory of an exportTable. Each generation holds about a million counters.
	generationBytes = 4 << 20
	// exportBytes is the memory of an entry of an exportTable, without its IDs.
	exportBytes = 128
)

// exportSummary describes the data points of one resource in one request.
type exportSummary struct {
	resource uint64 // a hash of its attributes and of the destination of the request
	t        int64  // the newest timestamp
	// checksum changes with its metrics, and with the number and the starts of its counters. It is much cheaper than ids.
	checksum uint64
	ids      []uint32 // of its metrics and counters; sorted and immutable
}

// exportTable has the latest stored export of each resource. When the current generation is full, it replaces the
// previous one, so resources that have ended are forgotten. It is safe for concurrent use.
type exportTable struct {
	mu                sync.Mutex
	current, previous map[uint64]exportSummary
	bytes             int // of current
}

func (x *exportTable) get(resource uint64) (exportSummary, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()

	if e, found := x.current[resource]; found {
		return e, true
	}
	e, found := x.previous[resource]
	return e, found
}

// record adds exports, unless their resources have newer ones.
func (x *exportTable) record(exports []exportSummary) {
	x.mu.Lock()
	defer x.mu.Unlock()

	for _, e := range exports {
		if x.current == nil || x.bytes >= generationBytes {
			x.previous = x.current
			x.current = map[uint64]exportSummary{}
			x.bytes = 0
		}

		old, found := x.current[e.resource]
		if found && old.t >= e.t {
			continue
		}
		if !found {
			x.bytes += exportBytes
		}
		x.bytes += 4 * (len(e.ids) - len(old.ids))
		x.current[e.resource] = e
	}
}

// lateCounters finds the counters of one request that the previous export of their resource did not have.
type lateCounters struct {
	exports []exportSummary // to record once the request is stored
	zeroAt  map[int32]int64 // the time of the 0, by the index of a data point
	zeros   model.Batch     // for the series in the batch of the appender
}

// findLateCounters compares each resource of the request with its previous export.
func (a *appender) findLateCounters(table *exportTable) {
	for i := range a.resources {
		r := &a.resources[i]
		if !a.isFromSDK(r) {
			continue
		}

		current := a.summarize(r)
		current.resource = r.hash + a.request.Destination()
		previous, isKnown := table.get(current.resource)
		if isKnown && current.t <= previous.t { // It is a retry, or was delayed.
			continue
		}

		current.ids = previous.ids
		if current.checksum != previous.checksum {
			current.ids = a.idsOf(r)
			if isKnown && current.t-previous.t <= maxExportGap && containsAll(current.ids, previous.ids) {
				a.markLateCounters(r, &previous)
			}
		}
		a.late.exports = push(a.meter, a.late.exports, current)
	}
}

// isFromSDK reports whether a resource is an instrumented service. The attributes telemetry.sdk.* cannot show that, because
// programs that set their own resource often omit them.
func (d *decoder) isFromSDK(r *resource) bool {
	for _, s := range within(d.scopes, r.scopes) {
		if s.name == "" || strings.Contains(s.name, "receiver") { // The scope of a receiver is its import path.
			return false
		}
	}
	return slices.ContainsFunc(within(d.attributes, r.attributes), func(a attribute) bool { return a.key == serviceName })
}

func (d *decoder) metricsOf(r *resource) []metric {
	scopes := within(d.scopes, r.scopes)
	return d.metrics[scopes[0].metrics.from:scopes[len(scopes)-1].metrics.to]
}

// isCounter reports whether a data point of m is a cumulative count that declares a start.
func (m *metric) isCounter(p *point) bool {
	return p.start > 0 && !p.stale && !m.delta && (m.monotonic || m.kind == kindHistogram || m.kind == kindExponential)
}

// summarize returns the time and the checksum of an export.
func (d *decoder) summarize(r *resource) exportSummary {
	var e exportSummary
	metrics := d.metricsOf(r)
	for i := range metrics {
		m := &metrics[i]
		e.checksum += d.metricID(m)
		for k := m.points.from; k < m.points.to; k++ {
			p := &d.points[k]
			e.t = max(e.t, p.t)
			if m.isCounter(p) {
				e.checksum += p.origin
			}
		}
	}
	return e
}

func (d *decoder) metricID(m *metric) uint64 {
	return d.scopes[m.scope].hash + maphash.String(d.seed, m.name)
}

// counterID distinguishes the counters of a resource, also from those of its earlier processes.
func (d *decoder) counterID(m *metric, p *point) uint32 {
	attributes := d.hashAttributes(within(d.attributes, p.attributes))
	return uint32(maphash.Comparable(d.seed, [3]uint64{d.metricID(m), p.origin, attributes}))
}

func (d *decoder) idsOf(r *resource) []uint32 {
	var ids []uint32
	metrics := d.metricsOf(r)
	for i := range metrics {
		m := &metrics[i]
		ids = push(d.meter, ids, uint32(d.metricID(m)))
		for k := m.points.from; k < m.points.to; k++ {
			if p := &d.points[k]; m.isCounter(p) {
				ids = push(d.meter, ids, d.counterID(m, p))
			}
		}
	}

	slices.Sort(ids)
	return slices.Clone(slices.Compact(ids)) // The table keeps the result, so it must have no spare capacity.
}

// containsAll reports whether a sorted set includes another one.
func containsAll(set, subset []uint32) bool {
	for _, id := range subset {
		if _, found := slices.BinarySearch(set, id); !found {
			return false
		}
	}
	return true
}

// markLateCounters records the counters that began before an export which did not have them.
func (a *appender) markLateCounters(r *resource, previous *exportSummary) {
	const entryBytes = 48

	if a.late.zeroAt == nil {
		a.late.zeroAt = map[int32]int64{}
	}
	metrics := a.metricsOf(r)
	for i := range metrics {
		m := &metrics[i]
		for k := m.points.from; k < m.points.to; k++ {
			p := &a.points[k]
			if !m.isCounter(p) || p.start >= previous.t || p.t <= previous.t {
				continue
			}

			if _, isKnown := slices.BinarySearch(previous.ids, a.counterID(m, p)); !isKnown {
				a.late.zeroAt[int32(k)] = max(previous.t, p.t-maxZeroAge)
				a.spend(entryBytes)
			}
		}
	}
}

// addZero adds the sample that precedes s, if s is from a late counter.
func (a *appender) addZero(key []byte, s *sample) {
	t, isLate := a.late.zeroAt[s.point]
	if !isLate {
		return
	}

	p := &a.points[s.point]
	b := &a.late.zeros
	entry := model.BatchSeries{Key: key, From: len(b.T), HFrom: len(b.Hist)}
	if s.native {
		h := a.distributions[p.distribution].native
		empty := &histogram.Histogram{Schema: h.Schema, ZeroThreshold: h.ZeroThreshold, CustomValues: h.CustomValues}
		b.Hist = push(a.meter, b.Hist, model.HistogramSample{T: t, ST: p.storedStart(), H: empty})
		a.spend(histogramBytes)
	} else {
		b.T = push(a.meter, b.T, t)
		b.ST = push(a.meter, b.ST, p.storedStart())
		b.V = push(a.meter, b.V, 0)
	}

	entry.To = len(b.T)
	entry.HTo = len(b.Hist)
	b.Series = push(a.meter, b.Series, entry)
}

// storeZeros must precede the batch of the appender, whose samples would make the series exist.
func (a *appender) storeZeros() {
	if a.err == nil && len(a.late.zeros.Series) > 0 {
		a.fail(a.request.AppendToNewSeries(&a.late.zeros))
	}
	a.late.zeros = model.Batch{}
}
