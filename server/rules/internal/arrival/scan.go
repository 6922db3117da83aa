package arrival

import (
	"math"
	"sync"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// extent summarizes the timestamps of some samples.
type extent struct {
	minT, maxT int64
	// minValueT ignores stale markers. Scrapers write those of a removed target late on purpose, so nothing waits for them.
	minValueT int64
}

func emptyExtent() extent {
	return extent{minT: math.MaxInt64, maxT: math.MinInt64, minValueT: math.MaxInt64}
}

func (e *extent) empty() bool { return e.minT > e.maxT }

func (e *extent) add(t int64, v float64) {
	t = min(max(t, 0), maxTimestamp)
	e.minT = min(e.minT, t)
	e.maxT = max(e.maxT, t)
	if !value.IsStaleNaN(v) {
		e.minValueT = min(e.minValueT, t)
	}
}

func (e *extent) contains(other extent) bool {
	return e.minT <= other.minT && e.maxT >= other.maxT && e.minValueT <= other.minValueT
}

func (e *extent) extend(other extent) {
	e.minT = min(e.minT, other.minT)
	e.maxT = max(e.maxT, other.maxT)
	e.minValueT = min(e.minValueT, other.minValueT)
}

// extentOf returns the extent of a series' samples, and a digest of them.
func extentOf(b *model.Batch, s *model.BatchSeries) (e extent, digest uint64) {
	e = emptyExtent()
	add := func(t int64, v float64) {
		e.add(t, v)
		digest = (digest+uint64(t))*digestFactor + math.Float64bits(v)
	}
	for i := s.From; i < s.To; i++ {
		add(b.T[i], b.V[i])
	}
	for _, h := range b.Hist[s.HFrom:s.HTo] {
		if h.H != nil {
			add(h.T, h.H.Sum)
		} else {
			add(h.T, h.FH.Sum)
		}
	}
	return e, digest
}

// digestFactor is an arbitrary large odd number.
const digestFactor = 0x9e3779b97f4a7c15

// match has the samples of a batch that one entry selects.
type match struct {
	entry       *entry
	recent, old extent // the samples of the series without and with one before scan.oldBefore
}

// scan finds the entries that select the series of one batch. It is reused.
type scan struct {
	oldBefore int64
	repeats   *repeats // nil if repeated samples count too
	matches   []match
	positions []int32 // in matches plus one, by entry.id

	// These describe the current series.
	key     []byte
	labels  seriesLabels // empty until they are needed
	samples extent
	digest  uint64
	// checked means that repeated is set.
	checked, repeated bool
}

// run sets s.matches. The caller must call reset afterwards.
func (s *scan) run(x *index, b *model.Batch, rejected []model.Rejection) {
	if len(s.positions) < len(x.entries) {
		s.positions = make([]int32, len(x.entries))
	}
	metric := ""
	named := x.byMetric[metric]
	for i := range b.Series {
		series := &b.Series[i]
		if len(rejected) > 0 && rejected[0].Series == i {
			rejected = rejected[1:]
			if !mayBePartlyStored(b, i) {
				continue
			}
		}
		s.key = series.Key
		s.labels = s.labels[:0]
		if name := s.metric(); name != metric {
			metric = name
			named = x.byMetric[metric]
		}
		if named == nil && x.unnamed == nil {
			continue
		}
		s.samples, s.digest = extentOf(b, series)
		s.checked = false
		s.visitBucket(named)
		s.visitBucket(x.unnamed)
	}
}

// mayBePartlyStored reports whether a rejected series is valid, and has more samples than the rejected one.
func mayBePartlyStored(b *model.Batch, i int) bool {
	s := &b.Series[i]
	return b.CheckSeries(i) == nil && s.To-s.From+s.HTo-s.HFrom > 1
}

// reset removes all references to the batch and the index.
func (s *scan) reset() {
	for _, m := range s.matches {
		s.positions[m.entry.id] = 0
	}
	clear(s.matches)
	s.matches = s.matches[:0]
	clear(s.labels[:cap(s.labels)])
	s.key = nil
}

func (s *scan) metric() string {
	if name, metric, _, ok := model.NextKeyLabel(s.key); ok && string(name) == commonmodel.MetricNameLabel {
		return aliasString(metric)
	}
	return s.decoded().get(commonmodel.MetricNameLabel)
}

func (s *scan) decoded() seriesLabels {
	if len(s.labels) == 0 {
		s.labels.decode(s.key)
	}
	return s.labels
}

func (s *scan) visitBucket(b *bucket) {
	if b == nil {
		return
	}
	for _, l := range b.byLabel {
		for _, e := range l.byValue[s.decoded().get(l.name)] {
			s.visit(e)
		}
	}
	for _, e := range b.others {
		s.visit(e)
	}
}

// visit adds the current series to the match of an entry, if that selects it.
func (s *scan) visit(e *entry) {
	old := s.samples.minT < s.oldBefore
	position := &s.positions[e.id]
	if !old && *position > 0 && s.matches[*position-1].recent.contains(s.samples) {
		return // The series of a scrape share their timestamp, so most need no matching.
	}
	if !e.matches(s.decoded()) || old && s.isRepeated() {
		return
	}
	if *position == 0 {
		s.matches = append(s.matches, match{entry: e, recent: emptyExtent(), old: emptyExtent()})
		*position = int32(len(s.matches))
	}
	m := &s.matches[*position-1]
	if old {
		m.old.extend(s.samples)
	} else {
		m.recent.extend(s.samples)
	}
}

// isRepeated reports whether an earlier write had the samples of the current series.
func (s *scan) isRepeated() bool {
	if !s.checked {
		s.checked = true
		s.repeated = s.repeats != nil && !s.repeats.add(model.HashKey(s.key)^s.digest)
	}
	return s.repeated
}

// maxDigests is the number of digests in one generation of a repeats.
const maxDigests = 28_000

// repeats recognizes old samples that have recently been written. Some exporters expose the same sample, with its
// timestamp, for hours. It is late only once. It is safe for concurrent use.
type repeats struct {
	mu                sync.Mutex
	current, previous map[uint64]bool
}

// add records a digest, and reports whether it is new.
func (r *repeats) add(digest uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.current[digest] || r.previous[digest]
	if r.current == nil || len(r.current) >= maxDigests {
		r.previous = r.current
		r.current = map[uint64]bool{}
	}
	r.current[digest] = true
	return !known
}
