package exec

import (
	"math"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/internal/simd"
	"github.com/strandline-db/strandline/shard/model"
)

// absent marks a step at which a series has no value. No sample that a selector returns has these
// bits, and arithmetic cannot produce them, because it returns only quiet NaNs.
var absent = math.Float64frombits(value.StaleNaN)

func isAbsent(v float64) bool { return math.Float64bits(v) == value.StaleNaN }

// grid is the steps at which an expression is evaluated.
type grid struct {
	start, step int64 // milliseconds
	end         int64 // no step is later
	n           int
}

func (g grid) at(i int) int64 { return g.start + int64(i)*g.step }

// once returns the grid of only the first step.
func (g grid) once() grid { return grid{start: g.start, step: g.step, end: g.start, n: min(g.n, 1)} }

// series is the labels and values that nodes pass to each other.
type series struct {
	// The labels are in lbls if set is true, otherwise in src if it is not nil, and otherwise in key.
	// Decoding them is expensive, so nodes work on the fingerprint or the key where they can.
	src      labelSource
	key      []byte // immutable; see encoded
	hash     uint64 // see fingerprint; 0 if it is not known yet
	lbls     labels.Labels
	set      bool
	nameless bool // the metric name still has to be dropped from the labels

	// vals has the values of the steps from index from on, the span of the series. Other steps have
	// no value, so time and memory do not depend on them.
	from int
	vals []float64
	// hists is set if all values are native histograms. vals then only shows which steps have one.
	hists *histograms
}

// labelSource is a model.Series or a *derivation.
type labelSource interface {
	Labels() labels.Labels
	Key() []byte
}

// selected returns the selected series whose labels s still has, apart from a dropped name. It returns nil if they were
// derived or decoded.
func (s *series) selected() model.Series {
	if s.set {
		return nil
	}
	selected, _ := s.src.(model.Series)
	return selected
}

// fingerprint identifies the labels of the series. The same labels can have different fingerprints, except in the
// results of a projection.
func (s *series) fingerprint() uint64 {
	if s.hash == 0 {
		if stored := s.selected(); stored != nil {
			s.hash = stored.Fingerprint()
		} else {
			s.hash = model.Fingerprint(s.encoded())
		}
	}
	if s.nameless {
		return ^s.hash
	}
	return s.hash
}

// labels returns the labels of the series.
func (s *series) labels() labels.Labels {
	switch {
	case s.set:
	case s.src != nil:
		s.lbls, s.set = s.src.Labels(), true
	default:
		s.lbls, s.set = model.NewKeyCursor(s.key).Labels(), true
	}
	if s.nameless {
		s.relabel(s.lbls.DropReserved(schema.IsMetadataLabel))
	}
	return s.lbls
}

// encoded returns the labels as a canonical key. It can include the metric name although s.nameless
// is set.
func (s *series) encoded() []byte {
	switch {
	case s.key != nil:
	case s.set:
		s.key = model.AppendKey(nil, s.lbls)
	case s.src != nil:
		s.key = s.src.Key()
	}
	return s.key
}

// cursor returns a cursor for the labels. Like encoded, it can include the metric name although s.nameless is set. It does
// not build the key of a stored series.
func (s *series) cursor() model.KeyCursor {
	if s.key == nil {
		if stored := s.selected(); stored != nil {
			return stored.KeyCursor()
		}
	}
	return model.NewKeyCursor(s.encoded())
}

// labelValue returns the value of a label, or nil if there is none. The result must not be modified.
func (s *series) labelValue(name string) []byte {
	cursor := s.cursor()
	for {
		label := cursor.Next()
		if label == "" || sortsBefore(name, nameOf(label)) {
			return nil
		}
		if nameOf(label) == name {
			_, value, _, _ := model.NextKeyLabel(model.KeyBytes(label))
			return value
		}
	}
}

// detach makes a series independent of its selection, whose memory it would otherwise retain. A prepared evaluation
// retains its selections anyway.
func (ev *evaluation) detach(s *series) {
	if ev.prepared != nil {
		return
	}
	if !s.set {
		s.encoded()
	}
	s.src = nil
}

// identity returns the series without its values.
func (s *series) identity() series { return series{key: s.encoded(), nameless: s.nameless} }

// relabel replaces the labels of the series.
func (s *series) relabel(ls labels.Labels) {
	*s = series{src: s.src, lbls: ls, set: true, from: s.from, vals: s.vals, hists: s.hists}
}

// dropName drops the metric name and the other reserved labels.
func (s *series) dropName() { s.nameless = true }

// drops reports whether a label in the key or the cursor of the series is not one of its labels.
func (s *series) drops(name string) bool { return s.nameless && schema.IsMetadataLabel(name) }

// metric returns the metric name, or "" if there is none. last is the name of the previous series,
// which is returned without a copy if it is the same.
func (s *series) metric(last string) string {
	if s.nameless {
		return ""
	}
	if name := s.labelValue(commonmodel.MetricNameLabel); string(name) != last {
		return string(name)
	}
	return last
}

// typed reports whether the series has a __type__ or __unit__ label.
func (s *series) typed() bool {
	if s.nameless {
		return false
	}
	return s.labelValue(commonmodel.MetricTypeLabel) != nil || s.labelValue(commonmodel.MetricUnitLabel) != nil
}

// to returns the index of the first step after the span.
func (s *series) to() int { return s.from + len(s.vals) }

// at returns the value of any step, which may be absent.
func (s *series) at(step int) float64 {
	if i := step - s.from; uint(i) < uint(len(s.vals)) {
		return s.vals[i]
	}
	return absent
}

// clip restricts the span to the steps in [from, to).
func (s *series) clip(from, to int) {
	from = min(max(from, s.from), s.to())
	to = max(min(to, s.to()), from)
	s.from, s.vals = from, s.vals[from-s.from:to-s.from]
}

// histogramAt returns the histogram of a step that has a value.
func (s *series) histogramAt(step int) *floatHistogram { return &s.hists.at[step-s.hists.from] }

// trim removes the steps without a value from both ends of the span.
func (s *series) trim() {
	for len(s.vals) > 0 && isAbsent(s.vals[0]) {
		s.from, s.vals = s.from+1, s.vals[1:]
	}
	for len(s.vals) > 0 && isAbsent(s.vals[len(s.vals)-1]) {
		s.vals = s.vals[:len(s.vals)-1]
	}
}

// cover extends the span to include the steps in [from, to), and returns the number of steps that
// it has added. It adds some more, up to the given number of steps, so that repeated growth takes
// linear time.
func (s *series) cover(from, to, steps int) int {
	return s.coverFrom(new(slab[float64]), from, to, steps)
}

// coverFrom is like cover, but takes the memory from a slab.
func (s *series) coverFrom(memory *slab[float64], from, to, steps int) int {
	had := len(s.vals)
	if had > 0 {
		if from >= s.from && to <= s.to() {
			return 0
		}
		lo, hi := s.from, s.to()
		if from < lo {
			lo = max(0, min(from, lo-had/4))
		}
		if to > hi {
			hi = min(steps, max(to, hi+had/4))
		}
		from, to = lo, hi
	}
	vals := fill(memory.make(to-from), absent)
	if had > 0 {
		copy(vals[s.from-from:], s.vals)
	}
	if h := s.hists; h != nil {
		h.from, h.at = from, resized(h.at[s.from-h.from:][:had], s.from-from, to-from)
	}
	s.from, s.vals = from, vals
	return len(vals) - had
}

// resized returns a slice of n elements with those of old at the given offset, and zeros elsewhere.
func resized[T any](old []T, offset, n int) []T {
	out := make([]T, n)
	if len(old) > 0 {
		copy(out[offset:], old)
	}
	return out
}

// points returns the number of steps that have a value.
func (s *series) points() int {
	n := len(s.vals)
	for _, v := range s.vals[simd.SkipPresent(s.vals):] {
		if isAbsent(v) {
			n--
		}
	}
	return n
}

// gapsPerSample is the number of steps without a value that count as one sample for the sample
// limit. Prometheus does not count them at all, but they use memory here.
const gapsPerSample = 2

// size returns the number of samples in the series, and the number that its span has room for.
func (s *series) size() (samples, capacity int) {
	if s.hists != nil {
		return s.histogramSamples(), len(s.vals) * nativehist.EmptySamples
	}
	return s.points(), len(s.vals)
}

// The sizes for which the memory budget is charged.
const (
	valueBytes     = 8
	histogramBytes = nativehist.EmptySamples * footprint.Point // without buckets
	seriesBytes    = 160                                       // in a growing list, without labels and values
	groupBytes     = seriesBytes + 96                          // with its map entry and its state
)

// bytes returns the memory of a series that owns its values.
func (s *series) bytes() int {
	n := seriesBytes + len(s.key) + int(s.lbls.ByteSize()) + valueBytes*len(s.vals)
	if s.hists != nil {
		n += footprint.Point*s.histogramSamples() + histogramBytes*(len(s.vals)-s.points())
	}
	return n
}

// clone returns a copy of the series that owns its values.
func (s *series) clone() series { return s.cloneFrom(new(slab[float64])) }

// cloneFrom is like clone, but takes the memory for the values from a slab.
func (s *series) cloneFrom(memory *slab[float64]) series {
	c := *s
	c.vals = memory.make(len(s.vals))
	copy(c.vals, s.vals)
	if s.hists == nil {
		return c
	}
	c.hists = newHistograms(&c)
	c.hists.padded = s.hists.padded
	for _, h := range s.eachHistogram {
		c.hists.arena.Expect(h)
	}
	for step, h := range s.eachHistogram {
		c.setHistogram(step, h)
	}
	return c
}

func fill(vals []float64, v float64) []float64 {
	for i := range vals {
		vals[i] = v
	}
	return vals
}
