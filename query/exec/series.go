package exec

import (
	"math"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/shard/model"
)

// absent stands where a series has no value at a step. No sample that a selector lets
// through has these bits, and arithmetic can't make them: it gives quiet NaNs only.
var absent = math.Float64frombits(value.StaleNaN)

func isAbsent(v float64) bool { return math.Float64bits(v) == value.StaleNaN }

// grid is the steps at which an expression is evaluated.
type grid struct {
	start, step int64 // milliseconds
	end         int64 // no step lies behind it
	n           int
}

func (g grid) at(i int) int64 { return g.start + int64(i)*g.step }

// once is the first step alone.
func (g grid) once() grid { return grid{start: g.start, step: g.step, end: g.start, n: min(g.n, 1)} }

// series is a series on its way through the nodes.
type series struct {
	src      model.Series // has the labels, if lbls is not set
	lbls     labels.Labels
	set      bool // lbls is
	nameless bool // the name is to be dropped from the labels
	vals     []float64
	// hists is set if all values are native histograms. vals then only shows which steps have one.
	hists *histograms
}

// labels returns the series' labels.
func (s *series) labels() labels.Labels {
	if !s.set {
		s.lbls, s.set = s.src.Labels(), true
	}
	if s.nameless {
		s.lbls, s.nameless = s.lbls.DropReserved(schema.IsMetadataLabel), false
	}
	return s.lbls
}

// relabel gives the series other labels.
func (s *series) relabel(ls labels.Labels) { s.lbls, s.set, s.nameless = ls, true, false }

// dropName drops the metric's name, and what goes with it.
func (s *series) dropName() { s.nameless = true }

// empty reports whether the series has no value at all.
func (s *series) empty() bool {
	for _, v := range s.vals {
		if !isAbsent(v) {
			return false
		}
	}
	return true
}

// points counts the steps at which the series has a value.
func (s *series) points() int {
	n := 0
	for _, v := range s.vals {
		if !isAbsent(v) {
			n++
		}
	}
	return n
}

func fill(vals []float64, v float64) []float64 {
	for i := range vals {
		vals[i] = v
	}
	return vals
}

// metric returns the name of the series' metric; "": it has none. last is what it was for the
// series before, which most have again: then nothing is copied.
func (s *series) metric(last string) string {
	if s.nameless {
		return ""
	}
	if key := keyOf(s.src); key != nil && !s.set {
		if name := model.KeyValue(key, commonmodel.MetricNameLabel); string(name) != last {
			return string(name)
		}
		return last
	}
	return s.labels().Get(commonmodel.MetricNameLabel)
}

// keyOf returns a series' labels as a key, if the storage has them at hand; or nil.
func keyOf(s model.Series) []byte {
	if k, ok := s.(model.KeyedSeries); ok {
		return k.Key()
	}
	return nil
}
