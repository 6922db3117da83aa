package partial

import (
	"math"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
)

// large is a value that a great many of would be needed for a sum to overflow. Where that
// may happen, the result depends on the order of the series; a mean then becomes a
// running one. So it does with infinite values.
const large = 1e300

// Fold gathers the values of series in their groups.
type Fold struct {
	req        *Request
	steps      int
	most       int // groups
	points     int // remaining capacity for floats
	room       int // for native histograms, in samples
	limit      int // the initial value of points and room
	labelBytes int // of groups and candidates
	groups     map[string]*Points
	order      []*Points
	b          *labels.Builder
	buf        []byte
	unfit      string

	byFingerprint map[uint64]*Points // replaces groups in AddSelected

	candidates []*Series
	previous   labels.Labels // Stored of the last series of TopK or BottomK
	stored     func(labels.Labels) labels.Labels
}

// pointsMost is the most points that a Fold holds, of 24 bytes each: some more than an
// answer has room for.
const pointsMost = 4 << 20

// NewFold returns a Fold for a request which holds at most maxPoints points, or fewer.
func NewFold(r *Request, maxPoints int) *Fold {
	limit := min(maxPoints, pointsMost)
	f := &Fold{req: r, steps: r.Steps(), most: limit, points: limit, room: limit, limit: limit, stored: r.StoredLabels(),
		groups: map[string]*Points{}, byFingerprint: map[uint64]*Points{}, b: labels.NewBuilder(labels.EmptyLabels())}
	if !r.Extended {
		f.most /= f.steps
	}
	return f
}

// Fits tells whether there is room for the groups of series with these labels, before
// anything is worked out that would be for nothing.
func (f *Fold) Fits(series []labels.Labels) bool {
	if len(series) <= f.most {
		return true
	}
	groups := map[string]bool{}
	for _, ls := range series {
		f.buf = f.req.groupKey(f.buf[:0], ls)
		groups[string(f.buf)] = true
	}
	return len(groups) <= f.most
}

// Series returns the points of the group of the series with these labels, to be given
// to Float and Histogram. first are the labels that it is stored with.
func (f *Fold) Series(ls, first labels.Labels) *Points {
	f.buf = f.req.groupKey(f.buf[:0], ls)
	p := f.groups[string(f.buf)]
	if p == nil {
		if !f.hasRoom() {
			return nil
		}
		p = &Points{Labels: f.req.group(f.b, ls), First: first}
		if !f.req.Extended {
			f.cover(p, 0, f.steps)
		}
		f.groups[string(f.buf)] = p
		f.order, f.labelBytes = append(f.order, p), f.labelBytes+len(f.buf)+seriesBytes(p.Labels, first)
	} else if labels.Compare(first, p.First) < 0 {
		p.First = first
	}
	return p
}

// hasRoom reports whether another group fits. If not, the result is unfit.
func (f *Fold) hasRoom() bool {
	if len(f.order) >= f.most || f.points < 0 {
		f.unfit = unfitLarge
		return false
	}
	return true
}

// clip removes the values after the last step of the request.
func (f *Fold) clip(from int, vals []float64) []float64 {
	return vals[:max(0, min(len(vals), f.steps-from))]
}

// AddSpan adds the values that a series has from step from on. A stale marker represents a missing value.
// hists is nil for floats, and otherwise parallel to vals. See Series for the labels.
func (f *Fold) AddSpan(ls, first labels.Labels, from int, vals []float64, hists []histogram.FloatHistogram) {
	p := f.Series(ls, first)
	if p == nil {
		return
	}
	vals = f.clip(from, vals)
	f.cover(p, from, from+len(vals))
	if f.req.Op.Ranks() && hists == nil {
		f.addCandidate(p, &Series{Labels: ls, Stored: first}, from, vals)
		return
	}
	f.addValues(p, from, vals, hists)
}

func (f *Fold) addValues(p *Points, from int, vals []float64, hists []histogram.FloatHistogram) {
	for i, v := range vals {
		switch {
		case value.IsStaleNaN(v):
		case hists != nil:
			f.AddHistogram(p, from+i, &hists[i])
		default:
			f.Float(p, from+i, v)
		}
	}
}

func (f *Fold) cover(p *Points, from, to int) {
	n := p.cover(f.req.Op, from, to)
	if f.points -= n; p.sums != nil {
		f.room -= n * new(nativehist.Sum).Samples()
	}
}

// index returns the position of a step in the span of p, which it extends if necessary.
func (f *Fold) index(p *Points, step int) int {
	if step < p.From || step >= p.From+len(p.N) {
		f.cover(p, step, step+1)
	}
	return step - p.From
}

// Float adds the value of a series at a step. Values come in the order of the series.
func (f *Fold) Float(p *Points, step int, v float64) {
	step = f.index(p, step)
	n := p.N[step]
	switch f.req.Op {
	case Sum, Avg:
		if p.sums != nil {
			f.unfit = unfitMixed
		}
		if math.Abs(v) > large && (f.req.Op == Avg || !math.IsInf(v, 0)) {
			f.unfit = unfitOverflow
		}
		if n == 0 {
			p.V[step] = v
		} else {
			p.setSum(step, p.sum(step).Add(v))
		}
	case Min:
		if n > 0 {
			v = accum.Min(p.V[step], v)
		}
		p.V[step] = v
	case Max:
		if n > 0 {
			v = accum.Max(p.V[step], v)
		}
		p.V[step] = v
	}
	p.count(f.req.Op, step, 1)
}

// Histogram adds a native histogram without its value, which suffices only for count and group. See
// AddHistogram.
func (f *Fold) Histogram(p *Points, step int) {
	if f.req.Op.values() || f.req.Op.Ranks() {
		f.unfit = unfitHistograms
		return
	}
	p.count(f.req.Op, f.index(p, step), 1)
}

// Bytes returns the approximate memory of the partial result.
func (f *Fold) Bytes() int {
	return pointBytes*(f.limit-f.points) + footprint.Point*(f.limit-f.room) + f.labelBytes
}

// Unfit returns why the partial result cannot be used, or "" if it can so far.
func (f *Fold) Unfit() string {
	if f.unfit == "" && (f.points < 0 || f.req.MaxBytes > 0 && int64(f.Bytes()) > f.req.MaxBytes) {
		return unfitLarge
	}
	return f.unfit
}

// Candidates returns the partial result of TopK, BottomK and Collect.
func (f *Fold) Candidates() []*Series { return f.candidates }

// Groups returns the partial results. No values may be added afterwards.
func (f *Fold) Groups() []*Points {
	if f.req.Op.Ranks() {
		return nil
	}
	for _, p := range f.order {
		p.closeSums()
	}
	return f.order
}

func (p *Points) count(op Op, step int, n uint64) {
	if op == Avg || op == Count || op == Absent {
		p.N[step] += n
	} else {
		p.N[step] = 1
	}
}

func (p *Points) sum(step int) accum.Sum { return accum.Sum{Total: p.V[step], Compensation: p.C[step]} }

func (p *Points) setSum(step int, s accum.Sum) { p.V[step], p.C[step] = s.Total, s.Compensation }
