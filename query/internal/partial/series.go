package partial

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// Series is a series of floats whose size depends only on how often its value changes.
type Series struct {
	Labels labels.Labels
	// Stored are the labels of the selected series, which determine the order of topk's input. They are
	// empty in an operand, and in a response if Request.StoredLabels derives them.
	Stored labels.Labels
	Runs   []Run // in ascending order

	ref reference
}

// Run is a value that a series has at the steps from From to before To.
type Run struct {
	From, To int
	Value    float64
}

// Add adds a value after the existing ones. It reports whether that required a new run.
func (s *Series) Add(step int, v float64) bool {
	if n := len(s.Runs) - 1; n >= 0 && s.Runs[n].To == step && sameBits(s.Runs[n].Value, v) {
		s.Runs[n].To++
		return false
	}
	s.Runs = append(s.Runs, Run{step, step + 1, v})
	return true
}

// Size returns the approximate maximum size of the encoded series in bytes.
func (s *Series) Size() int { return int(s.Labels.ByteSize()) + 4 + 14*len(s.Runs) }

func sameBits(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }

func putSeries(dst []byte, list []*Series, put labelsEncoder) []byte {
	dst = putUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = putUvarint(put(dst, s.ref, s.Labels, s.Stored), uint64(len(s.Runs)))
		end := 0
		for _, r := range s.Runs {
			dst = putShortFloat(putUvarint(putUvarint(dst, uint64(r.From-end)), uint64(r.To-r.From)), r.Value)
			end = r.To
		}
	}
	return dst
}

func (d *decoder) series(steps int) (list []*Series) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		s, end := &Series{}, 0
		s.ref, s.Labels, s.Stored = d.bothLabels()
		for runs := d.Uvarint(); runs > 0 && !d.Bad; runs-- {
			from := end + d.between(0, steps-end)
			end = from + d.between(1, steps-from)
			s.Runs = append(s.Runs, Run{from, end, d.shortFloat()})
		}
		list = append(list, s)
	}
	return list
}

// addCandidate keeps the values of a series that are among the best K of their group so far.
//
// The final K would not be enough: which of several equal values Prometheus keeps depends on all values
// that have entered its heap. A value that does not enter the heap of one node does not enter that of a
// single evaluation either, and does not affect it. So topk of the candidates, in the order of the
// selection, equals topk of all series.
func (f *Fold) addCandidate(p *Points, s *Series, from int, vals []float64) {
	if labels.Compare(s.Stored, f.previous) < 0 {
		f.unfit = unfitOrder
	}
	f.previous = s.Stored
	for i, v := range vals {
		if value.IsStaleNaN(v) {
			continue
		}
		rank, best := v, &p.best[from+i-p.From]
		if f.req.Op == BottomK {
			rank = -v
		}
		if len(*best) < f.req.K {
			f.points--
		} else if cmp.Less((*best)[0], rank) { // NaN ranks lowest, as in Prometheus
			*best = slices.Delete(*best, 0, 1)
		} else {
			continue
		}
		at, _ := slices.BinarySearch(*best, rank)
		*best = slices.Insert(*best, at, rank)
		if s.Add(from+i, v) {
			f.points--
		}
	}
	if len(s.Runs) == 0 {
		return
	}
	if labels.Equal(s.Stored, f.stored(s.Labels)) {
		s.Stored = labels.EmptyLabels()
	}
	f.candidates, f.labelBytes = append(f.candidates, s), f.labelBytes+seriesBytes(s.Labels, s.Stored)
}

// mergeCandidates returns the candidates of all nodes in the order of the selection. It combines the
// results of a join that have the same labels at different steps.
func mergeCandidates(r *Request, answers []*Answer) (out []*Series) {
	var all []*Series
	stored := r.StoredLabels()
	for _, a := range answers {
		for _, s := range a.Candidates {
			if s.Stored.IsEmpty() {
				s.Stored = stored(s.Labels)
			}
			all = append(all, s)
		}
	}
	all = sortRuns(all, func(a, b *Series) int {
		if order := labels.Compare(a.Stored, b.Stored); order != 0 {
			return order
		}
		return labels.Compare(a.Labels, b.Labels)
	})
	for _, s := range all {
		if n := len(out) - 1; n >= 0 && labels.Equal(out[n].Labels, s.Labels) {
			out[n].Runs = append(out[n].Runs, s.Runs...)
			slices.SortFunc(out[n].Runs, func(a, b Run) int { return a.From - b.From })
		} else {
			out = append(out, s)
		}
	}
	return out
}
