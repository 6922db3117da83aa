package footprint

import (
	"math"
	"strings"
	"unsafe"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Point is the size of a float in a result, and of a sample as query-max-samples counts it.
const Point = 16

// Series is the size of a series in a result, without its labels and points.
const Series = int(unsafe.Sizeof(promql.Series{}))

// Annotation returns the size of an annotation in a set, for the length of its text. The set has the text
// as a key, and the annotation has it twice.
func Annotation(text int) int { return 400 + 3*text }

// Annotations returns the size of a set of annotations.
func Annotations(notes annotations.Annotations) (size int) {
	for text := range notes {
		size += Annotation(len(text))
	}
	return size
}

// Expansion returns an upper bound for the size of the template of label_replace, after its references
// have been replaced with the submatches at the given indexes.
func Expansion(template string, match []int) int {
	longest := 0
	for i := 2; i < len(match); i += 2 {
		longest = max(longest, match[i+1]-match[i])
	}
	whole := strings.Count(template, "$0") + strings.Count(template, "${0")
	return len(template) + whole*(match[1]-match[0]) + (strings.Count(template, "$")-whole)*longest
}

// Resize changes the charge of m to n bytes.
func Resize(m *budget.Meter, n int) error {
	m.ReleaseTo(int64(n))
	return m.GrowTo(n)
}

// Value returns the size of a result, and the part of it that is unused capacity.
func Value(v parser.Value) (size, unused int) {
	switch v := v.(type) {
	case promql.Vector:
		for i := range v {
			if size += Series + int(v[i].Metric.ByteSize()); v[i].H != nil {
				size += v[i].H.Size()
			}
		}
	case promql.Matrix:
		for i := range v {
			s := &v[i]
			size += Series + int(s.Metric.ByteSize()) + Point*(cap(s.Floats)+cap(s.Histograms))
			unused += Point * (cap(s.Floats) - len(s.Floats) + cap(s.Histograms) - len(s.Histograms))
			for _, p := range s.Histograms {
				size += p.H.Size()
			}
		}
	}
	return size, unused
}

// Columns returns the size of the samples in c, including the capacity that appending them adds.
func Columns(c *model.Columns) int {
	n := 20*len(c.T) + 10*len(c.ST) + 5*len(c.N) + len(c.Estimates)*int(unsafe.Sizeof(model.Estimate{}))
	if len(c.Hist) > 0 {
		n += len(c.Hist) * c.Hist[len(c.Hist)-1].Size()
	}
	return n
}

// probes is the number of series that Project measures.
const probes = 32

// Project estimates the total size of n series from a sample of them. The estimate rejects queries, so
// it errs on the low side, and more so if the sizes differ. It is 0 if there are too few series for a
// sample to save time.
func Project(n int, size func(i int) int) int64 {
	if n < 4*probes {
		return 0
	}
	var sum, largest float64
	for k := range probes {
		_, at := math.Modf(float64(k) * math.Phi) // a fixed stride could match the period of a label
		s := float64(size(int(at * float64(n))))
		sum, largest = sum+s, max(largest, s)
	}
	mean := sum / probes
	return int64(0.9 * float64(n) * mean * mean / max(largest, 1))
}
