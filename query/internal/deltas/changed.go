package deltas

import "github.com/prometheus/prometheus/model/histogram"

// Terms is the result of rate, irate or increase for a Changed window, as a weighted sum of its samples. The increase is
// the sum of the deltas and of the differences between the other samples. Its memory is reused by Reset.
type Terms struct {
	weights []float64
	factor  float64
}

// Reset finds the terms for a window with at least two samples. isReset reports whether the values of two samples that
// are not deltas show a counter reset.
func (s *Terms) Reset(w Window, function string, isDelta func(i int) bool, isReset func(previous, next int) bool) {
	last := len(w.T) - 1
	s.weights = append(s.weights[:0], make([]float64, len(w.T))...)
	if function == "irate" {
		s.addIncreases(w, last-1, isDelta, isReset)
		s.factor = 1000 / float64(w.T[last]-w.T[last-1])
		return
	}
	s.addIncreases(w, 0, isDelta, isReset)
	s.factor = 1
	hasStart := isDelta(0) || w.ST[0] != 0 && w.start(0) < w.T[0]
	startsInside := hasStart && w.start(0) > w.End-w.Width
	if !startsInside && w.reachesBothEdges() { // The increase after the first sample is extrapolated.
		s.factor = float64(w.Width) / float64(w.T[last]-w.T[0])
	} else if isDelta(0) || startsInside {
		s.weights[0]++
	}
	if function == "rate" {
		s.factor *= 1000 / float64(w.Width)
	}
}

// addIncreases adds the increase of each sample after the one at an index.
func (s *Terms) addIncreases(w Window, from int, isDelta func(i int) bool, isReset func(previous, next int) bool) {
	previous := -1 // the last sample that is not a delta
	if !isDelta(from) {
		previous = from
	}
	for i := from + 1; i < len(w.T); i++ {
		if isDelta(i) {
			s.weights[i]++
			continue
		}
		startsAfterDelta := isDelta(i-1) && w.ST[i] != 0 && w.start(i) >= w.T[i-1]
		restarts := previous >= 0 && IsReset(w.start(previous), w.T[previous], w.start(i), w.T[i])
		if startsAfterDelta || restarts || previous >= 0 && isReset(previous, i) {
			s.weights[i]++
		} else if previous >= 0 {
			s.weights[i]++
			s.weights[previous]--
		}
		previous = i
	}
}

// reachesBothEdges reports whether the first and the last sample are within their mean interval of the edges.
func (w Window) reachesBothEdges() bool {
	last := len(w.T) - 1
	interval := withJitter((w.T[last] - w.T[0]) / int64(last))
	return w.T[0]-(w.End-w.Width) <= interval && w.End-w.T[last] <= interval
}

// OfFloats returns the result for the values of the window.
func (s *Terms) OfFloats(v []float64) float64 {
	sum := 0.0
	for i, weight := range s.weights {
		if weight != 0 {
			sum += float64(weight * v[i]) // the conversion prevents a fused operation
		}
	}
	return sum * s.factor
}

// OfHistograms is OfFloats for native histograms, which it does not modify. It fails if they cannot be added.
func (s *Terms) OfHistograms(at func(i int) *histogram.FloatHistogram) (*histogram.FloatHistogram, error) {
	sum := at(len(s.weights) - 1).Copy().Mul(0)
	sum.CounterResetHint = histogram.GaugeType
	for i, weight := range s.weights {
		if weight == 0 {
			continue
		}
		if _, _, _, err := sum.Add(at(i).Copy().Mul(weight)); err != nil {
			return nil, err
		}
	}
	return sum.Compact(0).Mul(s.factor), nil
}
