package partial

import (
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/varint"
)

// MaxNotes is the most notes of an answer; more would not be worth their way.
const MaxNotes = 1000

// Reasons for which an answer is unfit.
const (
	unfitHistograms = "the series contain native histograms"
	unfitVersion    = "sums of native histograms require request version 4"
	unfitLayouts    = "the sum of these native histograms depends on the order of the series"
	unfitMixed      = "a group has both floats and native histograms"
	unfitOverflow   = "a sum may overflow, which makes it depend on the order of the series"
	unfitTie        = "values are equal but not bit-identical, so the result depends on the order of the series"
	unfitNotes      = "nodes returned different versions of the same annotation"
	unfitLarge      = "too many groups"
	unfitOrder      = "the series were not evaluated in the order of the selection"
	unfitJoin       = "series on different nodes differ only in labels that the expression replaces"
)

// Answer is what one node has to say to a request.
type Answer struct {
	// Unfit, if set, says why the partial results would not give what one evaluation over
	// all series gives, or why there are none; then nothing else is.
	Unfit  string
	Cost   Cost
	Notes  []Note
	Groups []*Points

	// Extended is set in the response to such a request. The fields below require it.
	Extended bool
	// Candidates replace Groups for TopK, BottomK and Collect. They are the input that can affect the result.
	Candidates []*Series
	// JoinKeys has a hash of each selected series, without the labels that joins replace, or after
	// Request.Relabels. Equal keys on two nodes could cause an error that neither node detects.
	JoinKeys []uint64
	// Nodes is the number of responses that Merge has combined.
	Nodes int
}

// Cost is what an evaluation took, in the words of Prometheus' statistics.
type Cost struct {
	Series, Samples, SamplesRead, Peak int64
	// Metered are the samples that count against Request.Allowance; 0 if there is none.
	Metered int64
	// Sources is zero unless Request.Trace is set.
	Sources Sources
	// Objects is zero unless Request.Objects is set.
	Objects model.ObjectCounts
	// OperandSeries counts the series that the small sides of joins select. It requires Request.Measure.
	OperandSeries int64
}

// Sources counts the samples that were read from chunk statistics and from rollups, and the bytes
// that were decoded.
type Sources struct{ Summarized, RolledUp, Bytes int64 }

// Add adds another node's cost. Peaks are not at the same place: the higher counts.
func (c *Cost) Add(o Cost) {
	c.Series += o.Series
	c.Samples += o.Samples
	c.SamplesRead += o.SamplesRead
	c.Metered += o.Metered
	c.OperandSeries += o.OperandSeries
	c.Sources.Summarized += o.Sources.Summarized
	c.Sources.RolledUp += o.Sources.RolledUp
	c.Sources.Bytes += o.Sources.Bytes
	c.Objects.Requests += o.Objects.Requests
	c.Objects.Bytes += o.Objects.Bytes
	c.Peak = max(c.Peak, o.Peak)
}

// fields returns the counts at the start of a response.
func (c *Cost) fields(version byte) []*int64 {
	fields := []*int64{&c.Series, &c.Samples, &c.SamplesRead, &c.Peak}
	if version >= tracedVersion {
		fields = append(fields, &c.Sources.Summarized, &c.Sources.RolledUp, &c.Sources.Bytes)
	}
	if version >= objectsVersion {
		fields = append(fields, &c.Objects.Requests, &c.Objects.Bytes)
	}
	if version >= extendedVersion {
		fields = append(fields, &c.OperandSeries)
	}
	return fields
}

// Note is an annotation as text: alone, and with its place in the query.
type Note struct {
	Info      bool // not a warning
	Raw, Full string
}

// Points are the partial result of one group: a value for each step of a span.
type Points struct {
	Labels labels.Labels
	// First are the labels of the first of the group's series: groups are in this order.
	First labels.Labels
	// From is the step of the first element of N, V, C and H. Unless the request is Extended, the span
	// contains all steps.
	From int
	// N counts the values of a step; 0: the group has none there. Only Avg and Count need
	// more than 0 and 1.
	N []uint64
	// V is the sum, the least or the greatest value, and C the compensation of a sum. V
	// is empty for Count and Group, C for all but Sum and Avg.
	V, C []float64
	// H is set for a sum or average of native histograms, and replaces V. Its elements include their
	// compensation, except for that of the sum of observations, which is in C.
	H []histogram.FloatHistogram

	ref    reference
	single singleStep
	sums   []nativehist.Sum // H while it is accumulated
	best   [][]float64      // for TopK and BottomK: the K highest ranks so far, in ascending order
}

// singleStep is the memory of Points.N, V and C for a span of one step, which saves allocations in an instant query.
type singleStep struct {
	n    [1]uint64
	v, c [1]float64
}

// pointBytes is the maximum memory of a float in Points, and that of a Run.
const pointBytes = 24

// seriesBytes returns the memory of a group or a candidate without its values.
func seriesBytes(ls, stored labels.Labels) int { return 256 + int(ls.ByteSize()+stored.ByteSize()) }

func (p *Points) bytes() int {
	n := seriesBytes(p.Labels, p.First) + 8*(len(p.N)+len(p.V)+len(p.C))
	for i := range p.H {
		n += p.H[i].Size()
	}
	return n
}

// Bytes returns the approximate memory of the groups and candidates of a decoded or merged response.
func (a *Answer) Bytes() (n int) {
	for _, p := range a.Groups {
		n += p.bytes()
	}
	for _, s := range a.Candidates {
		n += seriesBytes(s.Labels, s.Stored) + pointBytes*len(s.Runs)
	}
	return n
}

func (op Op) sums() bool   { return op == Sum || op == Avg }
func (op Op) values() bool { return op <= Max }

// Append encodes the answer to a request for op.
func (a *Answer) Append(dst []byte, op Op) []byte { return a.append(dst, op, putBothLabels) }

func (a *Answer) append(dst []byte, op Op, put labelsEncoder) []byte {
	histograms := a.Unfit == "" && slices.ContainsFunc(a.Groups, func(p *Points) bool { return p.H != nil })
	version := versionOf(a.Unfit == "" && a.Cost.Sources != Sources{}, a.Unfit == "" && a.Cost.Objects != model.ObjectCounts{}, histograms, a.Extended)
	dst = putString(append(dst, version), a.Unfit)
	if a.Unfit != "" {
		return dst
	}
	for _, v := range a.Cost.fields(version) {
		dst = putUvarint(dst, uint64(*v))
	}
	dst = putUvarint(dst, uint64(len(a.Notes)))
	for _, n := range a.Notes {
		dst = putString(putString(putBools(dst, n.Info, false, false), n.Raw), n.Full)
	}
	if a.Extended {
		return putLast(a.appendSparse(dst, op, put), a.Cost.Metered)
	}
	dst = putUvarint(dst, uint64(len(a.Groups)))
	for _, p := range a.Groups {
		dst = putLabels(putLabels(dst, p.Labels), p.First)
		for _, n := range p.N {
			dst = putUvarint(dst, n)
		}
		if histograms {
			if dst = putBools(dst, p.H != nil, false, false); p.H != nil {
				dst = p.appendHistograms(dst)
				continue
			}
		}
		for i := range p.V {
			if p.N[i] == 0 {
				continue
			}
			dst = putFloat(dst, p.V[i])
			if op.sums() {
				dst = putFloat(dst, p.C[i])
			}
		}
	}
	return putLast(dst, a.Cost.Metered)
}

// ParseAnswer decodes the response to a request for op over some steps. It decodes at most maxPoints points, and
// charges memory for the groups and candidates. The error for invalid input is ErrMalformed.
func ParseAnswer(memory *budget.Meter, b []byte, op Op, steps, maxPoints int) (*Answer, error) {
	return (&decoder{Reader: varint.Reader{B: b}}).answer(memory, op, steps, maxPoints)
}

func (d *decoder) answer(memory *budget.Meter, op Op, steps, maxPoints int) (*Answer, error) {
	version, err := d.version()
	if err != nil {
		return nil, err
	}
	a := &Answer{Unfit: d.string()}
	if a.Unfit != "" {
		return a, d.end()
	}
	for _, v := range a.Cost.fields(version) {
		*v = int64(d.Uvarint())
	}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		info, _, _ := d.bools()
		a.Notes = append(a.Notes, Note{info, d.string(), d.string()})
	}
	a.Extended = version == extendedVersion
	if a.Extended {
		if err := d.sparse(memory, a, op, steps, min(maxPoints, pointsMost)); err != nil {
			return nil, err
		}
		a.Cost.Metered = d.last()
		return a, d.end()
	}
	n := d.Uvarint()
	if n > uint64(maxPoints/steps) {
		return nil, fmt.Errorf("%w: too many points (%d groups of %d steps)", ErrMalformed, n, steps)
	}
	for room := maxPoints; n > 0 && !d.Bad; n-- {
		p := d.group(op, steps)
		if isHistogram := version == histogramVersion && d.bool(); isHistogram {
			room -= steps * nativehist.EmptySamples
			if room < 0 || !op.sums() {
				return nil, fmt.Errorf("%w: too many native histograms, or in the wrong aggregation", ErrMalformed)
			}
			d.histograms(p)
		} else {
			d.floats(p, op)
		}
		if err := memory.Add(p.bytes()); err != nil {
			return nil, err
		}
		a.Groups = append(a.Groups, p)
	}
	a.Cost.Metered = d.last()
	return a, d.end()
}

// group reads the labels of a group and its number of values per step.
func (d *decoder) group(op Op, steps int) *Points {
	p := &Points{Labels: d.labels(), First: d.labels()}
	if len(d.B) < steps {
		d.Fail()
		return p
	}
	p.cover(op, 0, steps)
	for i := range p.N {
		p.N[i] = d.Uvarint()
	}
	return p
}

func (d *decoder) floats(p *Points, op Op) {
	for i := range p.V {
		if p.N[i] == 0 {
			continue
		}
		p.V[i] = d.Float()
		if op.sums() {
			p.C[i] = d.Float()
		}
	}
}
